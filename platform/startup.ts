/**
 * Tells whether an error can still make the deployment fail. A module that a handler imports with `import()` runs under the
 * same restrictions as the main module, but an error there would fail a visitor's request.
 */

let hasEnded = false;

/** Call it from code that the main module runs. The callback runs when that module and its static imports have ended. */
export function watchStartup(): void {
  void Promise.resolve().then(() => {
    hasEnded = true;
  });
}

export const hasStartupEnded = (): boolean => hasEnded;
