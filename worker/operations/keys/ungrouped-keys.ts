/** Keeps the bans and overrides that version 0.3.0 has stored for a key list with a single IPv6 address. */

import { withTimeout } from "../../../platform/timer.ts";
import { findUngroupedKey } from "../../../shared/rules/keys/supplied-key.ts";
import { epochMs } from "../../../shared/time.ts";
import { READ_STATE } from "../../engine/owners/command.ts";
import { type Scope, sendToOwner } from "../call.ts";
import type { Counter } from "../counter.ts";

/** A command is retried for 5 s, which is too long for a decision to wait in an outage. */
const WAIT_MS = 1_000;

/**
 * An exact rule applies a ban to the first request of a new isolate. So this asks the ungrouped key's owner until the
 * hub's list has arrived. Returns `undefined` if there is nothing to wait for, and never rejects.
 */
export function loadUngroupedEntry(
  scope: Scope,
  request: Counter,
  isExact = request.rule.threshold === 1,
): Promise<unknown> | undefined {
  const { handle, rule } = request;
  const key = isExact && findUngroupedKey(handle.extractor, request.key);
  if (!key) {
    return undefined;
  }
  const ungrouped = request.with({ key, isLookup: true, limit: "unknown" });
  handle.limiter.listen(scope.background);
  if (ungrouped.readBan(epochMs(Date.now())) !== "unknown") {
    return undefined;
  }
  const loading = sendToOwner(scope, ungrouped, READ_STATE).then(
    ({ bannedUntil, override }) => (bannedUntil || override) && ungrouped.markListed(),
    () => undefined,
  );
  scope.background.waitUntil(loading);
  return withTimeout(loading, rule.deadline === "auto" ? WAIT_MS : rule.deadline);
}
