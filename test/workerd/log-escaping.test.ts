/** Text from clients, operators and plan names must not reorder or control the terminal that shows the log. */
import { expect, it, vi } from "vitest";
import { toUnavailable } from "../../plugins/api/http/faults.ts";
import { writeLog } from "../../worker/engine/log.ts";
import { CallbackFaults } from "../../worker/http/middleware/callback-faults.ts";
import { writeAuditLog } from "../../worker/operations/commands/audit.ts";

const TEXT = "a\u202eb\u009b2J\u001b\u2028";

it.each<[string, () => unknown]>([
  ["an event", () => writeLog("error", () => ({ event: "limiter-fault", error: TEXT }))],
  ["a function's error", () => new CallbackFaults().report("key", TEXT)],
  ["an audit entry", () => writeAuditLog({ by: "code", what: "change", who: TEXT, plan: TEXT }, "done")],
  ["an API fault", () => toUnavailable(TEXT)],
])("escapes the text of %s, and keeps its meaning in JSON", (_name, write) => {
  const log = vi.spyOn(console, "error").mockImplementation(() => {});
  vi.spyOn(console, "log").mockImplementation(log);
  write();
  const [line] = log.mock.calls[0] as [string];
  expect(line).toMatch(/^[ -~]+$/);
  expect(Object.values(JSON.parse(line))).toContain(TEXT);
});
