/**
 * Supports the option `isolatedStorage` of `@cloudflare/vitest-pool-workers`, which is on by default up to version 0.12.
 * Before and after each suite and test, the pool aborts all Durable Objects and swaps their files. That fails if the
 * limiter's background work still uses an object.
 *
 * No hook of Vitest runs between a `beforeAll` and the next swap, so this file wraps the function that aborts the objects.
 */
import { isWorkerd } from "./native.ts";

interface VitestGlobal {
  readonly __vitest_worker__?: {
    readonly config?: {
      readonly poolOptions?: { readonly workers?: { readonly isolatedStorage?: boolean } };
    };
  };
}

interface UnsafeModule {
  readonly default: { abortAllDurableObjects(): Promise<void> };
}

/** Bundlers cannot resolve a module that only the pool provides, so its name must not appear in an import. */
const importAtRuntime = (name: string): Promise<unknown> => import(name);

/** Has no effect unless the tests run with isolated storage. */
export async function beforeStorageSwap(prepare: () => Promise<void>): Promise<void> {
  const options = (globalThis as VitestGlobal).__vitest_worker__?.config?.poolOptions?.workers;
  if (!isWorkerd || options?.isolatedStorage !== true) {
    return;
  }
  const { default: unsafe } = (await importAtRuntime("workerd:unsafe")) as UnsafeModule;
  const abortObjects = unsafe.abortAllDurableObjects.bind(unsafe);
  unsafe.abortAllDurableObjects = () => prepare().then(abortObjects);
}
