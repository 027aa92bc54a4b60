/** Sets, lifts or inspects a site-wide ban. `shared/rules/lists/site-bans.ts` has the format. */
import { getSiteRule } from "../../../shared/isolate/bans/site-bans.ts";
import type { CommandAction } from "../../../shared/protocol/commands.ts";
import {
  isNetworkHash,
  NETWORK_HASH_SUFFIX,
  type NetworkCommand,
  type NetworkReply,
  type NetworkResult,
  type NetworkSelector,
} from "../../../shared/protocol/network-bans.ts";
import { quote } from "../../../shared/quote.ts";
import { ClientAddress, IP_PREFIX } from "../../../shared/request/address.ts";
import { isWorkersIp, parseWorkerKey } from "../../../shared/request/caller.ts";
import { getIpRanges } from "../../../shared/rules/lists/ip-ranges.ts";
import { parseNetwork } from "../../../shared/rules/lists/network.ts";
import type { FoundBan } from "../../../shared/rules/lists/network-table.ts";
import {
  DEFAULT_HASHING,
  formatHashedKey,
  formatSiteKey,
  isOneClient,
  parseSiteKey,
  SITE_VERSION_PREFIX,
  type SiteEntry,
  WHOLE_SITE,
} from "../../../shared/rules/lists/site-bans.ts";
import type { Rule } from "../../../shared/rules/rule.ts";
import { BadRequest } from "../../engine/errors.ts";
import type { Limiter } from "../../engine/limiter.ts";
import { KEY_HASH_PATTERN } from "../../engine/owners/named-key.ts";
import type { RuleHandle } from "../../engine/rule-handle.ts";
import { type Scope, sendToOwner } from "../call.ts";
import { describeDuration, describeKeys, runAudited } from "../commands/audit.ts";
import type { ClientCall, ClientCommand, ClientOutcome } from "../commands/command-results.ts";
import {
  ANNOUNCEMENT_WAIT_MS,
  describeAccount,
  describeBans,
  getReason,
  hasKeptLongerBan,
  toAction,
} from "../commands/command-results.ts";
import type { NetworkOption } from "../commands/command-types.ts";
import {
  describeAllowedClient,
  describePartialOverlap,
  SITE_ALLOW_LIST,
} from "../commands/ineffective-commands.ts";
import { Counter } from "../counter.ts";
import { pickInUse, rankUse, warnIneffective } from "../keys/candidates.ts";
import {
  assertNotWide,
  commandNetworks,
  describeMissed,
  TOO_MANY_NETWORKS,
  toNetworkAccount,
  toNetworkCommand,
} from "./network-commands.ts";

/** One entry. Without `network`, only its hash is known. */
export interface SiteTarget extends Partial<SiteEntry> {
  readonly ruleVersion: string;
  readonly hash: string;
}

/** A rule's name, and the hash of a client that it counts by IP address. */
const CLIENT_HASH = /^(.+):([\da-f]{32})$/;

const getHandle = ({ rules }: Pick<Scope, "rules">): RuleHandle => rules.handles[0] as RuleHandle;

/** Returns the client that a key names, if it is one IP address or the zone of a Worker. */
export function parseAddress(key: string): ClientAddress | undefined {
  const text = key.replace(/^ip=/, "");
  const client = new ClientAddress().read(text);
  return client.bytes > 0 ? client : parseWorkerKey(IP_PREFIX + text);
}

/** Like `parseAddress`, but it also accepts a range within one client, such as a /64. */
const parseClient = (key: string): ClientAddress | undefined =>
  isOneClient(key) ? parseAddress(key.split("/")[0] as string) : undefined;

/** Returns the site-wide bans that cover a key. The ban of one client may be stored under a hash of its address. */
export function findSiteBans({ siteBans }: Limiter, key: string, entry: SiteEntry): readonly FoundBan[] {
  const client = parseClient(key);
  return client ? siteBans.findByAddress(client, Date.now()) : siteBans.findByEntry(entry, Date.now());
}

/** Returns how each rule names the client or the network of a site-wide command. A hash belongs to one rule at most. */
export function listRuleCalls({ rules }: Scope, key: string): readonly ClientCall[] {
  const [, rule, hash] = CLIENT_HASH.exec(key) ?? [];
  if (rule && hash) {
    return [{ rule, key: hash, byHash: true }];
  }
  const text = parseClient(key)?.format(128) ?? parseNetwork(key)?.text;
  const names = new Set(rules.all.map(({ name, baseRuleName }) => baseRuleName ?? name));
  return text ? [...names].map((name) => ({ rule: name, key: IP_PREFIX + text })) : [];
}

/** The hash has the end of the entry's rule version, so that a command by hash finds the entry. */
const toTarget = ({ siteBans }: Limiter, entry: SiteEntry): SiteTarget => ({
  ...entry,
  hash:
    siteBans.hasher.hash(formatSiteKey(entry)).slice(0, 12) +
    entry.ruleVersion.slice(-4) +
    NETWORK_HASH_SUFFIX,
});

/**
 * An address is hashed unless `KEY_DISPLAY` shows it. The Workers' address always is, because as a network it would
 * contain all zones. A network is stored as it is written.
 */
function toSiteKey({ siteBans, keyLabels }: Limiter, key: string): string {
  const client = parseAddress(key);
  if (client === undefined) {
    return key;
  }
  const text = IP_PREFIX + client.format(DEFAULT_HASHING.ipv6Prefix);
  if (isWorkersIp(client) || keyLabels.formatLabel(text) !== text) {
    return formatHashedKey(DEFAULT_HASHING, siteBans.hasher.hash(client.toKey(DEFAULT_HASHING.ipv6Prefix)));
  }
  return text.includes("/") ? text : `${text}/${text.includes(":") ? 128 : 32}`;
}

/** Throws `BadRequest` for a key that is neither an address nor a network, and for a wide ban that is not confirmed. */
export function resolveSiteTarget(
  scope: Scope,
  key: string,
  { kind, confirm, network: isStated }: NetworkOption & { readonly kind: string },
): SiteTarget {
  if (KEY_HASH_PATTERN.test(key) && isNetworkHash(key)) {
    return { ruleVersion: SITE_VERSION_PREFIX + key.slice(12, 16), hash: key };
  }
  const { limiter } = getHandle(scope);
  const entry = parseSiteKey(toSiteKey(limiter, key));
  if (entry === undefined) {
    throw new BadRequest(
      `key: a site-wide ban expects an IP address, a network such as 198.51.100.0/24, worker:ZONE, or RULE:HASH for a client that a rule counts by IP address, got ${quote(key)}`,
    );
  }
  const range = parseNetwork(key);
  // Code may pass on a value that a client has chosen. That must not affect a whole network.
  const mayBeNetwork = kind === "inspect" || (isStated ?? (scope.caller.frontEnd.isOperator || confirm));
  if (range && !isOneClient(key) && !mayBeNetwork) {
    throw new BadRequest(`key: ${range.text} is a network. To change its ban, pass network: true`);
  }
  if (kind === "block" && !confirm) {
    assertNotWide(range);
  }
  return toTarget(limiter, entry);
}

/** Converts `RULE:HASH` to the key of its ban. If plans have their own counters, the hash belongs to the one in use. */
async function resolveClientHash(scope: Scope, key: string): Promise<string> {
  const [, name, hash] = CLIENT_HASH.exec(key) ?? [];
  if (name === undefined || hash === undefined) {
    return key;
  }
  const counters = scope.rules
    .listCounters(name)
    .map((handle) => new Counter(handle, { key: hash, byHash: true }));
  const ranked = await Promise.all(
    counters.map(async (counter) => ({
      counter,
      rank:
        counters.length > 1
          ? (await counter.findNetworkBans(scope.background)).length +
            rankUse(await sendToOwner(scope, counter, { kind: "peek" }))
          : 1,
    })),
  );
  const { counter, rank } = pickInUse(ranked, (one) => one.rank);
  if (rank === 0) {
    throw new BadRequest(`key: no client of the rule ${quote(name)} is known by this hash`);
  }
  return formatHashedKey(counter.rule, hash);
}

/** @param hashId identifies the secret with which the address was hashed */
export function toSiteCommand(
  scope: Pick<Scope, "rules">,
  { ruleVersion, hash, network }: SiteTarget,
  action: CommandAction,
  hashId: string = getHandle(scope).limiter.siteBans.hashId,
): NetworkCommand {
  const handle = getHandle(scope);
  const stamped =
    action.kind === "block" && action.stamp ? { ...action, stamp: { ...action.stamp, hashId } } : action;
  return { ...toNetworkCommand({ handle, rule: getSiteRule(), hash, network }, stamped), ruleVersion };
}

/** Returns why a new ban does not reject all of the client's requests. It does not quote the key, because it is logged. */
export function findSiteBypass(scope: Pick<Scope, "rules">, key: string): string | undefined {
  if (!getHandle(scope).limiter.siteBans.isEnforced) {
    return "ENFORCE is false, so the ban rejects nothing yet";
  }
  const client = parseAddress(key.split("/")[0] as string);
  if (client && !client.alias && isWorkersIp(client) && !key.includes("/")) {
    return "the Workers of all other zones share this address. Ban one as worker:ZONE, or all by adding /128";
  }
  const { all } = scope.rules;
  if (isOnSiteAllowList(all, key)) {
    return `the address is on ${SITE_ALLOW_LIST}, so the ban does not apply to it`;
  }

  const allowing = all.filter(({ allow }) => findOverlap(allow, key) !== undefined);
  const names = [...new Set(allowing.map(({ name, baseRuleName }) => baseRuleName ?? name))];
  const subject = allowing.some(({ allow }) => findOverlap(allow, key) === "part")
    ? "the ban overlaps"
    : "the address is on";
  const warnings = [
    all.some(({ siteAllow }) => findOverlap(siteAllow, key)) && describePartialOverlap(SITE_ALLOW_LIST),
    names.length > 0 &&
      `${subject} the allow list of ${names.join(" and ")}, so a request passes if its first middleware applies that list`,
  ];
  return warnings.filter(Boolean).join(". Also, ") || undefined;
}

/** Returns how much of a site-wide ban an allow list covers. The ban of an IPv6 address applies to its /64. */
function findOverlap(list: readonly string[] | undefined, key: string): "whole" | "part" | undefined {
  if (list === undefined) {
    return undefined;
  }
  const ranges = getIpRanges(list);
  const client = parseAddress(key);
  if (client !== undefined && ranges.has(client)) {
    return "whole";
  }
  return ranges.findOverlap(parseNetwork(key)?.text ?? client?.format(DEFAULT_HASHING.ipv6Prefix) ?? "");
}

const isOnSiteAllowList = (rules: readonly Rule[], key: string): boolean =>
  rules.some(({ siteAllow }) => findOverlap(siteAllow, key) === "whole");

/** Only an isolate that has rejected a client knows whether its hash is that of an address. The dashboard confirms that. */
function findHashDoubt({ rules }: Scope, key: string): string | undefined {
  const [, name] = CLIENT_HASH.exec(key) ?? [];
  return name === undefined || rules.listByName(name)[0].countsAddresses
    ? undefined
    : `the ban has an effect only if the rule ${quote(name)} counts this client by its IP address`;
}

/** An address may also have been banned by its hash under a rule, under another `KEY_DISPLAY`, or under an earlier secret. */
export function listSiteTargets(limiter: Limiter, key: string, own: SiteTarget): readonly SiteTarget[] {
  const client = parseAddress(key);
  if (client === undefined) {
    return [own];
  }

  const others = limiter.siteBans
    .findByAddress(client, Date.now())
    // A zone shares its address with other zones.
    .filter(({ network }) => (client.alias ? !parseNetwork(network) : isOneClient(network)))
    .map(({ network }) => toTarget(limiter, parseSiteKey(network) as SiteEntry));
  return [own, ...others.filter(({ hash }) => hash !== own.hash)];
}

/** Returns the hubs' bans of exactly the client that an IP address names: on the whole site, and as a network under a rule. */
export async function listOwnBans(scope: Scope, key: string): Promise<readonly NetworkSelector[]> {
  const client = parseClient(key);
  if (client === undefined) {
    return [];
  }

  const { handles } = scope.rules;
  const limiters = new Set(handles.map(({ limiter }) => limiter));
  await Promise.all([...limiters].map((limiter) => limiter.catchUpFully(scope.background)));

  // A zone shares its address with other zones.
  const isOwn = ({ network }: FoundBan): boolean =>
    client.alias ? !parseNetwork(network) : isOneClient(network);
  const siteWide = getHandle(scope)
    .limiter.siteBans.findByAddress(client, Date.now())
    .filter(isOwn)
    .map(({ network }) => parseSiteKey(network) as SiteEntry);
  const underRules = handles.flatMap(({ limiter, rule }) =>
    [rule.ruleId, ...limiter.groups.listNetworkVersions(rule.name)].flatMap((ruleVersion) =>
      limiter.networks
        .findByVersion(ruleVersion, client, Date.now())
        .filter(isOwn)
        .map(({ network }) => ({ ruleVersion, network })),
    ),
  );

  // The network selects the ban, so its hash is not needed.
  return [...siteWide, ...underRules].map((entry) => ({ ...entry, key: "" }));
}

export async function commandSite(
  scope: Scope,
  call: ClientCall,
  order: ClientCommand,
): Promise<ClientOutcome> {
  const { kind } = order;
  if (kind === "reset" || kind === "override") {
    throw new BadRequest(`rule: ${quote(WHOLE_SITE)} has only bans, so ${kind} needs the name of a rule`);
  }
  const { background, caller } = scope;
  const handle = getHandle(scope);
  const { limiter } = handle;
  const { siteBans } = limiter;
  const { who } = call;
  if (order.kind !== "block" || order.replace) {
    await limiter.catchUpFully(background);
  }
  const key = await resolveClientHash(scope, call.key);
  const label = key === call.key ? undefined : call.key;
  const own = resolveSiteTarget(scope, key, order);
  const findBans = (entry: SiteEntry) => findSiteBans(limiter, key, entry);
  const isAddition = order.kind === "block" && !order.replace;
  const targets = isAddition ? [own] : listSiteTargets(limiter, key, own);
  const action = toAction(order);
  const stamp = "until" in action && {
    stamp: { ...handle.createStamp(caller.by, who, getReason(order)), ...(label && { label }) },
  };
  const sent = commandNetworks(
    scope,
    targets.map((target) => toSiteCommand(scope, target, { ...action, ...stamp })),
  ).then((reply) => {
    if (kind === "block" && reply.results[0]?.ban === undefined) {
      throw new BadRequest(own.network ? TOO_MANY_NETWORKS : "key: no site-wide ban has this hash");
    }
    return reply;
  });
  const change = {
    by: caller.by,
    ...(who && { who }),
    what: kind,
    ...("seconds" in order && describeDuration(order.seconds)),
    rule: WHOLE_SITE,
  };
  const keys = describeKeys(targets.map(({ hash }) => hash));
  const rule = getSiteRule();
  const describeKept = ({ results }: NetworkReply): Pick<ClientOutcome, "keptLongerBan"> => ({
    keptLongerBan: hasKeptLongerBan(action, results[0]?.ban?.until),
  });
  const reply = await (kind === "inspect" ? sent : runAudited({ ...change, ...keys }, sent, describeKept));
  const { keptLongerBan } = describeKept(reply);
  const entries = targets.map((target, index) => {
    const { ban, found } = reply.results[index] as NetworkResult;
    const network = ban?.network ?? target.network;
    const entry = network === undefined ? undefined : { ruleVersion: target.ruleVersion, network };
    const { hash } = target;
    const account = toNetworkAccount({ handle, rule, hash, network }, ban);
    return { entry, found, hash, account: { ...account, key: entry ? formatSiteKey(entry) : hash } };
  });
  const { entry, account, hash, found } = pickInUse(
    entries,
    (one) => one.account.bannedUntil ?? Number(one.found),
  );
  const isOwn = (shown: string): boolean => entries.some((one) => one.account.key === shown);
  const isLift = kind !== "block" && kind !== "inspect";
  if (kind !== "inspect") {
    for (const one of entries.filter(({ found }) => (isLift ? found : !keptLongerBan))) {
      caller.publish?.({ ...change, key: one.hash }, one.account.key);
    }
    // What remains after a lift is read from this isolate's list.
    if (entry && (isLift || caller.frontEnd.waitsForBan)) {
      await limiter.waitForHub(
        (now) => findBans(entry).some(({ network }) => isOwn(network)) === (account.bannedUntil ?? 0) > now,
        Date.now() + ANNOUNCEMENT_WAIT_MS,
        background,
      );
    }
  }
  const wider = entry ? findBans(entry).filter(({ network }) => !isOwn(network)) : [];
  const bypass =
    order.kind === "block"
      ? (findSiteBypass(scope, key) ?? (order.confirm ? undefined : findHashDoubt(scope, call.key)))
      : undefined;
  const isAllowed = isOnSiteAllowList(scope.rules.all, key);
  const outcome = describeAccount(
    rule,
    { ...account, key: label ?? account.key, ...(isLift && { found }) },
    hash,
    !siteBans.isEnforced || isAllowed || undefined,
    wider,
  );
  const warning =
    describeMissed(reply) ??
    (bypass && warnIneffective(rule, bypass)) ??
    (isAllowed ? describeAllowedClient(SITE_ALLOW_LIST) : describeBans("client", wider, action));
  return { ...outcome, warning, keptLongerBan, counters: [outcome], found: isLift ? found : undefined };
}
