/**
 * Checks that an operation has reached a counter that the rule's requests use. Either that follows from the rule and
 * the key, or the counter has to show usage. A miss is a warning and no error, because `limit` may yet count any key.
 * A warning never quotes the key, because it may be logged.
 */
import type { CommandResult } from "../../../shared/protocol/command-result.ts";
import { looksLikeIpAddress } from "../../../shared/request/key-text.ts";
import { CUSTOM_PREFIX } from "../../../shared/rules/keys/request-key.ts";
import {
  describeKeyFormat,
  EMPTY_KEY,
  hasPossibleValues,
  listDecodedKeys,
} from "../../../shared/rules/keys/supplied-key.ts";
import { KEY_HASH_PATTERN } from "../../engine/owners/named-key.ts";
import { type Scope, sendToOwner } from "../call.ts";
import type { AdjustmentType } from "../request-bounds.ts";
import { type Candidates, rankUse, warnIneffective } from "./candidates.ts";
import { findOtherWindow } from "./other-windows.ts";

type Operation = "inspect" | "reset" | "unblock" | "unban" | "block" | "override" | AdjustmentType | "peek";

/** A key that is masked or shortened, or has the escapes of a page. */
const ALTERED = /=.*(?:\*(?:&|$)|\u2026$|\\[\\u])/s;
/** The hash of a counter, or the shorter one of a usage record. */
const HASH = /^(?:[\da-f]{16}){1,2}$/;

const setsEntry = (operation: Operation): boolean => operation === "block" || operation === "override";

/** Returns advice if the rule and the key leave open whether requests use one of the candidates. */
function findDoubt({ caller }: Scope, candidates: Candidates, operation: Operation): string | undefined {
  const [first] = candidates;
  const { handle, rule, key, requester, isLookup, byHash } = first;
  const { countsRequests, extractor } = handle;
  // Under a rule for calls, `peek` predicts `limit`, which uses the same key.
  if (operation === "peek" && !countsRequests) {
    return undefined;
  }
  if (byHash) {
    return operation === "block" ? "A hash applies only under the rule that it was shown for" : undefined;
  }
  if (ALTERED.test(key)) {
    return "If it is masked or shortened, pass the whole key or the client's hash";
  }
  const { isOperator } = caller.frontEnd;
  // `unmarked-hashes.ts` finds the client of a whole hash, without making a new entry wait for that.
  if (isOperator && setsEntry(operation) && KEY_HASH_PATTERN.test(key)) {
    return undefined;
  }
  if (HASH.test(key) && operation !== "peek") {
    return 'If it is a hash, pass all 32 digits with by: "hash", or --hash in the CLI';
  }
  const expected = `The rule expects ${describeKeyFormat(extractor)}`;
  if (first.isMisleading) {
    return expected;
  }
  if (isLookup && key.startsWith(CUSTOM_PREFIX)) {
    return undefined;
  }
  // Only a lookup reads `host=Example.com` as the host of requests.
  const known = isLookup || hasPossibleValues(extractor, key) ? candidates.map((one) => one.key) : [];
  if (!requester && listDecodedKeys(extractor, key, known).length > 0) {
    return "If its values are still encoded as in a request, decode them";
  }

  const counters = candidates.map((candidate) => candidate.resolved.text);
  const isAddress = looksLikeIpAddress(key) || counters.some((text) => /^ip=[^&]*$/.test(text));
  // Quota is often granted before a client's first request, but an operator rarely bans a client that has sent none. A
  // rule for calls takes any key, and a program's ban should not wait for that check.
  const needsUsage = isOperator && (key.startsWith("[") || (operation === "block" && countsRequests));
  if (countsRequests && key === EMPTY_KEY) {
    return "A request with an empty value is counted by its IP address";
  }
  if (!countsRequests || handle.hasKeyFunction) {
    return isAddress || needsUsage
      ? `If ${countsRequests ? "the key function returns" : "your code passes"} another key, such as a user id or a list, use that key${isAddress && operation === "block" ? ", or ban the address as a network" : ""}. Otherwise you can ignore this warning`
      : undefined;
  }
  const isCustom = counters.every((text) => text.startsWith(CUSTOM_PREFIX));
  const isInDoubt = `${rule.key}` === "ip" ? isCustom && needsUsage : !requester && (isCustom || isAddress);
  return isInDoubt ? expected : undefined;
}

/**
 * Returns a warning if none of the key's counters is known to be in use, and the key is in doubt or has another window.
 * @param accounts the owners' replies to the operation
 */
export async function warnIfUnmatched(
  scope: Scope,
  candidates: Candidates,
  operation: Operation,
  accounts: readonly CommandResult[],
): Promise<string | undefined> {
  const [first] = candidates;
  const isUsed = ({ credits: _, ...account }: CommandResult): boolean =>
    rankUse(operation === "set-count" ? { ...account, count: 0, found: false } : account) > 0;
  if (accounts.some(isUsed) || candidates.some((one) => one.hasCounted)) {
    return undefined;
  }

  // A ban also applies under the rule's windows.
  const needsWindow = !["peek", "inspect", "block"].includes(operation);
  const missedWindow = needsWindow ? await findOtherWindow(scope, candidates) : undefined;
  const doubt = missedWindow ?? findDoubt(scope, candidates, operation);
  if (!doubt) {
    return undefined;
  }
  // A ban and an override do not wait for the isolates' reports, so their replies lack the usage of a client below the threshold.
  const surveys = (setsEntry(operation) ? candidates : []).map((candidate) =>
    sendToOwner(scope, candidate, { kind: "peek" }).then(isUsed, () => false),
  );
  if ((await Promise.all(surveys)).includes(true)) {
    return undefined;
  }
  const warning = `no usage is known for this key. ${doubt}`;
  // An application may read or reset an unused counter at each login, which must not fill the log.
  const isChange = !["peek", "inspect", "refund"].includes(operation);
  return setsEntry(operation) || (isChange && first.isMisleading)
    ? warnIneffective(first.rule, warning)
    : warning;
}
