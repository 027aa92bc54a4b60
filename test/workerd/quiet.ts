/** What the product logs in a test is printed if the test fails. Between results nobody looks for it. */
import { afterEach, beforeEach, vi } from "vitest";

const said: string[] = [];
const print = console.log;
for (const how of ["debug", "log", "info", "warn", "error"] as const)
  console[how] = (...parts: unknown[]) => void said.push(parts.map(String).join(" "));

beforeEach(({ onTestFailed }) => {
  said.length = 0;
  onTestFailed(() => print(said.join("\n")));
});

// Files share an isolate: no test leaves its clock or its spies to the next.
afterEach(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
});
