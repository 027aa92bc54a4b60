/**
 * The HTTP API and the service binding accept a client's hash without `by: "hash"`, as released. A key can have 32 hex
 * digits too, and it takes precedence. So a text is a hash only if no client has it as its key, and one has it as its hash.
 */

import type { CommandAction, CommandResult } from "../../../shared/protocol/commands.ts";
import { READ_STATE } from "../../engine/owners/command.ts";
import { KEY_HASH_PATTERN } from "../../engine/owners/named-key.ts";
import { type Call, type Scope, sendToOwner, type UnmarkedHashes } from "../call.ts";
import { Counter } from "../counter.ts";
import { listCandidates, rankUse } from "./candidates.ts";

/** Waits for the isolates' reports, so that the owner knows a client below the threshold. */
const SURVEY: CommandAction = { kind: "peek" };

const listOwnCounters = (scope: Scope, call: Call): readonly Counter[] =>
  listCandidates(scope, call, true).flatMap((candidate) =>
    scope.rules
      .listCounters(call.rule)
      .map((handle) => candidate.with({ limit: "unknown", calendar: undefined }, handle)),
  );

const isInUse = (account: CommandResult): boolean => rankUse(account) > 0;

const mayBeHash = (scope: Scope, call: Call): boolean =>
  !call.byHash &&
  KEY_HASH_PATTERN.test(call.key) &&
  !listOwnCounters(scope, call).some(({ hasCounted }) => hasCounted);

async function isKnownKey(scope: Scope, call: Call, read: CommandAction): Promise<boolean> {
  const counters = listOwnCounters(scope, call);
  return (await Promise.all(counters.map((counter) => sendToOwner(scope, counter, read)))).some(isInUse);
}

async function isKnownHash(scope: Scope, { rule, key }: Call, read: CommandAction): Promise<boolean> {
  const counters = scope.rules.listCounters(rule).map((handle) => new Counter(handle, { key, byHash: true }));
  const accounts = await Promise.all(counters.map((counter) => sendToOwner(scope, counter, read)));
  return accounts.some((one) => isInUse(one) || one.bannedUntil || one.override || one.topUp);
}

async function isHash(scope: Scope, call: Call): Promise<boolean> {
  const hashLookup = isKnownHash(scope, call, SURVEY);
  const [keyLookup] = await Promise.allSettled([isKnownKey(scope, call, SURVEY), hashLookup]);
  if (keyLookup.status === "rejected") {
    throw keyLookup.reason;
  }
  return !keyLookup.value && hashLookup;
}

const recognizeHash = async (scope: Scope, call: Call): Promise<Call> =>
  mayBeHash(scope, call) && !(await isKnownKey(scope, call, READ_STATE)) && (await isHash(scope, call))
    ? { ...call, byHash: true }
    : call;

/**
 * Checks a text while a command on it as a key is under way, so that a key takes one round trip, and depends on no other
 * owner. Resolves to true if the command has to be repeated for the hash.
 * @param sent the accounts of the key after the command
 * @param repeatLater repeats the command in the background, for the hash of a client that only the isolates know
 */
async function checkForHash(
  scope: Scope,
  call: Call,
  sent: Promise<readonly CommandResult[]>,
  repeatLater: () => Promise<unknown>,
): Promise<boolean> {
  const isStored = isKnownHash(scope, call, READ_STATE).catch(() => false);
  if ((await sent).some(isInUse)) {
    return false;
  }
  if (await isStored) {
    return isHash(scope, call);
  }
  const repeated = isHash(scope, call).then((isConfirmed) => isConfirmed && repeatLater());
  scope.background.waitUntil(repeated.catch(() => {}));
  return false;
}

export const UNMARKED_HASHES: UnmarkedHashes = { mayBeHash, recognizeHash, checkForHash };
