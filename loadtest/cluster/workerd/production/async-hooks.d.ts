/** The part of `node:async_hooks` that the emulation uses. The Workers types do not declare it. */
declare module "node:async_hooks" {
  export class AsyncLocalStorage<Store> {
    /** Returns a function that runs its argument with all stores as they are now. */
    static snapshot(): <Result>(callback: () => Result) => Result;
    getStore(): Store | undefined;
    run<Result>(store: Store, callback: () => Result): Result;
  }
}
