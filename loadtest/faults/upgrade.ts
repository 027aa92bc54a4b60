/** Checks a history whose first requests were decided by version 0.3.0. */
import { checkHistory, type Violation } from "../../cli/probe/checker.ts";
import { type Call, type History, isAllowed } from "../../cli/probe/history.ts";

/** How long an isolate of version 0.3.0 may use a grant. If it ends without a report, the grant counts from then. */
const GRANT_MS = 20_000;

const concernsRejection = ({ check }: Violation): boolean =>
  check === "false-rejection" || check === "retry-too-early";

/**
 * A grant that an old isolate may not have reported can explain a rejection, as the manual of 0.3.0 says.
 * @param oldIsolates the isolates that ran version 0.3.0
 */
export function checkUpgradeHistory(history: History, oldIsolates: readonly string[]): Violation[] {
  const isUnreportedGrant = (call: Call): boolean =>
    isAllowed(call) &&
    call.source === "owner" &&
    oldIsolates.includes(call.isolate) &&
    history.disruptions.some(
      ({ endedIsolate, at }) => endedIsolate === call.isolate && at < call.receivedAt + GRANT_MS,
    );
  const clients = history.clients.map((client) => ({
    ...client,
    calls: client.calls.map((call) =>
      isUnreportedGrant(call) ? { ...call, receivedAt: call.receivedAt + GRANT_MS } : call,
    ),
  }));
  return [
    ...checkHistory(history).filter((violation) => !concernsRejection(violation)),
    ...checkHistory({ ...history, clients }).filter(concernsRejection),
  ];
}
