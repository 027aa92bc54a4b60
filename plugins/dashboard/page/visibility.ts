/**
 * Detects whether the page is visible. A stream for a hidden tab would cost as much as one for a visible tab.
 */

/** The stream is closed once the page has been hidden for this long. */
const HIDDEN_TIMEOUT_MS = 30_000;

/**
 * Calls `onHidden` once the page has been hidden for HIDDEN_TIMEOUT_MS, and `onVisible` when it is visible
 * again.
 */
export function watchVisibility({
  onHidden,
  onVisible,
}: {
  readonly onHidden: () => void;
  readonly onVisible: () => void;
}): void {
  let timer: ReturnType<typeof setTimeout> | undefined;
  let hasTimedOut = false;
  document.addEventListener("visibilitychange", () => {
    clearTimeout(timer);
    if (document.hidden) {
      timer = setTimeout(() => {
        hasTimedOut = true;
        onHidden();
      }, HIDDEN_TIMEOUT_MS);
    } else if (hasTimedOut) {
      hasTimedOut = false;
      onVisible();
    }
  });
}
