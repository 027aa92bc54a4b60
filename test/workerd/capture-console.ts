/** Captures the product's log, and prints it only if the test fails. */
import { afterEach, beforeEach, vi } from "vitest";

const lines: string[] = [];
const print = console.log;
for (const level of ["debug", "log", "info", "warn", "error"] as const) {
  console[level] = (...parts: unknown[]) => void lines.push(parts.map(String).join(" "));
}

beforeEach(({ onTestFailed }) => {
  lines.length = 0;
  onTestFailed(() => print(lines.join("\n")));
});

// Files share an isolate, so a test must not leave its fake clock or its spies behind.
afterEach(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
});
