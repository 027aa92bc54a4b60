/** Resolves once `performance.now()` has reached `due`, or at once when `signal` is aborted. */
export async function until(due: number, signal?: AbortSignal): Promise<void> {
  // A timer may fire a little early.
  for (let left = due - performance.now(); left > 0 && !signal?.aborted; left = due - performance.now()) {
    await new Promise<void>((resolve) => {
      const end = (): void => {
        clearTimeout(timer);
        signal?.removeEventListener("abort", end);
        resolve();
      };
      const timer = setTimeout(end, left);
      signal?.addEventListener("abort", end);
    });
  }
}
