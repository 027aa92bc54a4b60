/** A progress line on stderr for long-running commands. */

/** The line appears after this delay, and only on a terminal. It is then redrawn at the interval below. */
const PROGRESS_DELAY_MS = 2_000;
const PROGRESS_INTERVAL_MS = 500;

/**
 * Runs `work`, which reports its progress through a callback. If it takes long, `formatProgress` builds the
 * line to display.
 */
export async function withProgress<T>(
  formatProgress: (done: number) => string,
  work: (progress: (done: number) => void) => Promise<T>,
): Promise<T> {
  let done = 0;
  let isVisible = false;
  const startedAt = performance.now();
  const show = (): void => {
    if (performance.now() - startedAt < PROGRESS_DELAY_MS) {
      return;
    }
    isVisible = true;
    process.stderr.write(`\r${formatProgress(done)}`);
  };
  const timer = process.stderr.isTTY ? setInterval(show, PROGRESS_INTERVAL_MS) : undefined;
  try {
    return await work((count) => {
      done = count;
    });
  } finally {
    clearInterval(timer);
    // Erase the progress line, so that the report starts on a clean line.
    if (isVisible) {
      process.stderr.write("\r\u001b[K");
    }
  }
}
