/** Validates the entries of an import, and turns them into jobs. It calls no object. */

import { FOREVER, isForever } from "../../../shared/forever.ts";
import type { CommandAction } from "../../../shared/protocol/commands.ts";
import {
  ENTRY_DURATION_MAX,
  type ImportRequest,
  type ListName,
  type Stamp,
} from "../../../shared/protocol/list-entries.ts";
import { isNetworkHash, type NetworkCommand } from "../../../shared/protocol/network-bans.ts";
import { quote } from "../../../shared/quote.ts";
import { isWithinClient, parseNetwork } from "../../../shared/rules/lists/network.ts";
import { isHashedSiteVersion, SITE_VERSION, WHOLE_SITE } from "../../../shared/rules/lists/site-bans.ts";
import { CLOCK_SKEW_MAX, type EpochMs, epochMs } from "../../../shared/time.ts";
import { listEarlierSecrets } from "../../../worker/engine/earlier-secrets.ts";
import { BadRequest } from "../../../worker/engine/errors.ts";
import type { RuleHandle } from "../../../worker/engine/rule-handle.ts";
import { assertAdjustable } from "../../../worker/operations/adjustments/adjustments.ts";
import {
  addEarlierVersions,
  listNetworkTargets,
  type NetworkTarget,
  toNetworkCommand,
} from "../../../worker/operations/bans/network-commands.ts";
import {
  findSiteBypass,
  listSiteTargets,
  parseAddress,
  resolveSiteTarget,
  toSiteCommand,
} from "../../../worker/operations/bans/site-commands.ts";
import { toOverrideLimit } from "../../../worker/operations/commands/command-results.ts";
import {
  findBypass,
  findPartialBan,
  findPartialOverlap,
} from "../../../worker/operations/commands/ineffective-commands.ts";
import { assertOverrideFits } from "../../../worker/operations/commands/send-command.ts";
import { Counter, lookUp } from "../../../worker/operations/counter.ts";
import { OVERRIDE_LIMIT } from "../../../worker/remote/command-request.ts";
import { parseInput } from "../../../worker/remote/parse-input.ts";
import { parseDate } from "../../common/dates.ts";
import type { Target } from "./credit-import.ts";
import { planRetirement } from "./earlier-site-bans.ts";
import type { BalanceJob, Importer, Job, NetworkJob, Position } from "./import-jobs.ts";
import { type Entry, findTargets } from "./import-targets.ts";
import {
  blockEntrySchema,
  creditEntrySchema,
  IMPORT_ENTRIES_MAX,
  overrideEntrySchema,
} from "./list-schemas.ts";
import { isEarlierHashId, isHashedWith, listPreviousHashes } from "./previous-hashes.ts";

/** The year 2001. A smaller number is a time in seconds, or a duration. */
const UNIX_MS_MIN = 1e12;

const END_FORMAT = '"forever", Unix time in milliseconds, or a time such as "2027-01-31T12:00:00Z"';

export const EXPECTED: Readonly<Record<string, string>> = {
  blocks: `a list of at most ${IMPORT_ENTRIES_MAX} entries`,
  overrides: `a list of at most ${IMPORT_ENTRIES_MAX} entries`,
  credits: `a list of at most ${IMPORT_ENTRIES_MAX} entries`,
  lots: 'a list of objects with a positive "amount" and "until", as in an export',
  limit: OVERRIDE_LIMIT,
  owed: "an integer of at least 0",
  cursor: "a string or null",
  confirm: "true or false",
  undo: "true or false",
  checkOnly: "true or false",
  label: "the label of an exported entry",
  network: "the network of an exported entry",
  hash: "32 lowercase hex digits",
  hashId: "the hashId of an exported entry",
  until: END_FORMAT,
  by: "a string of 1 to 64 characters",
  at: "Unix time in milliseconds",
};

/** An entry with a key is hashed again. Any other keeps its hash, and so the secret of that hash. */
const getHashId = ({ key, network, hashId }: Omit<Entry, "until">, created: Stamp): string =>
  (!key && !network && hashId) || created.hashId;

/** Returns no job for an entry that has ended. */
export function planEntry(
  importer: Importer,
  position: Position & { readonly list: ListName },
  item: unknown,
  { who, confirm, undo }: Pick<ImportRequest, "who" | "confirm" | "undo">,
): readonly (Job | NetworkJob)[] {
  const { list } = position;
  const entry: Entry = parseInput(list === "blocks" ? blockEntrySchema : overrideEntrySchema, item, EXPECTED);
  const until = parseEnd(entry.until);
  // An owner refuses an entry that has ended by its own clock.
  if (until <= Date.now() + CLOCK_SKEW_MAX) {
    return [];
  }
  const createAction = (handle: RuleHandle): CommandAction => {
    if (undo) {
      return list === "blocks" ? { kind: "unban" } : { kind: "override", limit: null };
    }
    const author = entry.who ?? (entry.by ? undefined : who);
    const created = handle.createStamp(entry.by ?? importer.by, author, entry.reason ?? undefined);
    const stamp = { ...created, at: entry.at ?? created.at, hashId: getHashId(entry, created) };
    const action: CommandAction =
      entry.limit === undefined
        ? { kind: "block", until, keepsLonger: true, stamp }
        : { kind: "override", ...toOverrideLimit(entry.limit), until, stamp };
    assertOverrideFits(handle.rule, action);
    return action;
  };
  const kind = list === "overrides" ? "override" : undo ? "unban" : "block";
  const key = entry.key ?? entry.network ?? "";
  // The ban of an exported network was confirmed when it was set.
  const isExported = isNetworkHash(entry.hash ?? "");
  // An export can have bans from the reserve, and has to be restored whole.
  const isImported = !isExported;
  if (entry.rule === WHOLE_SITE) {
    const commands = planSiteBan(importer, entry, { kind, confirm: confirm || isExported }, createAction);
    return commands.map((command) => ({
      position,
      command: { ...command, isImported },
      retirement: kind === "block" ? planRetirement(importer, entry) : undefined,
      note: kind === "block" ? findSiteBypass(importer, key) : undefined,
    }));
  }
  const range = parseNetwork(key);
  // A range within one client may have been banned as that client or as a network, so both bans are lifted.
  const liftsRange = kind === "unban" && range !== undefined;
  const order = { kind, confirm: confirm || isExported, network: isExported || liftsRange || undefined };
  const networks = listNetworkTargets(importer, { rule: entry.rule, key }, order);
  const isClient = networks.every(({ rule }) => liftsRange && isWithinClient(range, rule));
  const findNote = (target: Counter | NetworkTarget): string | undefined =>
    kind === "block"
      ? (findBypass(target, kind, true) ??
        ("key" in target ? findPartialBan(target) : undefined) ??
        findPartialOverlap(target))
      : undefined;
  return [
    ...networks.flatMap((target) =>
      addEarlierVersions(target, toNetworkCommand(target, createAction(target.handle))).map((command) => ({
        position,
        command: { ...command, isImported },
        note: findNote(target),
      })),
    ),
    ...(isClient
      ? findTargets(
          importer,
          networks[0] ? { ...entry, key: `ip=${range?.text}`, hash: networks[0].hash } : entry,
          undo,
        )
      : []
    ).map(([counter, named, client]) => ({
      position,
      client,
      isMoved: Boolean(entry.hash) && entry.hash !== named.hash,
      rule: counter.rule,
      key: named,
      action: createAction(counter),
      note: findNote(new Counter(counter, { key, isLookup: true })),
    })),
  ];
}

function planSiteBan(
  importer: Importer,
  entry: Entry,
  order: { readonly kind: string; readonly confirm: boolean },
  createAction: (handle: RuleHandle) => CommandAction,
): readonly NetworkCommand[] {
  if (order.kind === "override") {
    throw new BadRequest(`rule: ${quote(WHOLE_SITE)} has only bans`);
  }
  const handle = importer.rules.handles[0] as RuleHandle;
  const key = entry.key ?? entry.network ?? "";
  const target = resolveSiteTarget(importer, key, order);
  // An address is hashed again, so only a key that is a hash depends on the secret.
  const isHash = isHashedSiteVersion(target.ruleVersion) && parseAddress(key) === undefined;
  const current = handle.limiter.siteBans.hashId;
  const hashId = (isHash && entry.hashId) || current;
  if (hashId !== current && !isEarlierHashId(handle, SITE_VERSION, hashId)) {
    throw new BadRequest(
      "the entry's address was hashed with another secret. Set KEY_SECRET_PREVIOUS to the secret of the exported Worker",
    );
  }

  const targets = order.kind === "unban" ? listSiteTargets(handle.limiter, key, target) : [target];
  return targets.map((one) => toSiteCommand(importer, one, createAction(handle), hashId));
}

export function planBalance(importer: Importer, item: unknown): Omit<BalanceJob, "position"> {
  const entry = parseInput(creditEntrySchema, item, EXPECTED);
  const found = findTargets(importer, entry, true);
  for (const [{ rule }] of found) {
    assertAdjustable(rule, "add-credits");
  }
  const [handle] = found[0] as (typeof found)[number];
  const { rule } = handle;
  const created = handle.createStamp(entry.by ?? importer.by, entry.who ?? undefined);
  const stamp = { ...created, at: entry.at, hashId: getHashId(entry, created) };
  const isActive = entry.hash && entry.hashId === stamp.hashId;
  const [first, ...others] = found
    .filter(([counter, { hash }]) => counter === handle && (!isActive || hash === entry.hash))
    .map(([, { hash, label }]): Target => {
      const wholeLabel = label && lookUp(handle, label)?.hash === hash ? label : undefined;
      return { ruleVersion: rule.ruleId, rule: rule.name, key: hash, label, wholeLabel, stamp };
    });
  if (first === undefined) {
    throw new BadRequest('"key" and "hash" name different clients; remove the one that is wrong');
  }
  for (const secret of listEarlierSecrets(handle)) {
    assertPreviousKey(importer, entry, secret);
  }
  const client = { rule: entry.rule, key: entry.key ?? "" };
  return { ...entry, hash: entry.hash ?? undefined, targets: [first, ...others], client };
}

/** After a rotation, a mistyped key would receive another customer's credits. */
function assertPreviousKey(
  { rules }: Importer,
  { rule, key, hash, hashId }: Omit<Entry, "until">,
  secret: Uint32Array,
): void {
  if (!key || !hash || !hashId) {
    return;
  }
  if (!rules.listCounters(rule).some((counter) => isHashedWith(secret, counter.rule.ruleId, hashId))) {
    return;
  }
  if (listPreviousHashes(rules, secret, rule, [key]).some((previous) => previous.hash === hash)) {
    return;
  }
  throw new BadRequest(
    '"key" did not have this "hash" under the earlier secret, so the credits belong to another client',
  );
}

function parseEnd(value: number | string): EpochMs {
  if (value === "forever") {
    return FOREVER;
  }
  const until = typeof value === "number" ? value : parseDate(value);
  if (until === undefined || until < UNIX_MS_MIN) {
    throw new BadRequest(`until: expected ${END_FORMAT}, got ${quote(value)}`);
  }
  if (isForever(until)) {
    return FOREVER;
  }
  if (until > Date.now() + ENTRY_DURATION_MAX) {
    throw new BadRequest(
      `until: expected "forever" or a time within the next ten years, got ${quote(value)}`,
    );
  }
  return epochMs(until);
}
