/** An isolate's copy of the banned networks. See `shared/protocol/network-bans.ts`. */
import type { NetworkList } from "../protocol/network-bans.ts";
import { ClientAddress } from "../request/address.ts";
import { type IpRange, IpRanges, parseIpRange } from "../rules/ip-ranges.ts";
import type { CountedRequest } from "../rules/request-key.ts";
import type { Rule } from "../rules/rule.ts";
import { type EpochMs, epochMs } from "../time.ts";
import { createAdmission, type Decision } from "./decision.ts";

/** Returns the latest end of the bans that cover an IP address, or 0. */
type Lookup = (client: ClientAddress) => number;

/** An IP address in a readable key, which may be a JSON list. A range is represented by its first address. */
const ADDRESS_IN_KEY = /(?:^key=|(?:^|[&"])ip=|[[,]")((?:\d+\.){3}\d+|[\da-f]*:[\da-f.:]+)(?=$|[&/"])/g;

/** Checks every address, because a client may choose another part of the key, such as a user name. */
export function lookUpKey(lookup: Lookup, key: string): number {
  const client = new ClientAddress();
  let until = 0;
  for (const [, address = null] of key.matchAll(ADDRESS_IN_KEY))
    until = Math.max(until, lookup(client.read(address)));
  return until;
}

export class BannedNetworks {
  list: NetworkList = { id: "", bans: [] };
  readonly #rules: readonly Rule[];
  /** Filled on demand. A rule without bans has `null`. */
  readonly #lookups = new Map<Rule, Lookup | null>();

  constructor(rules: readonly Rule[]) {
    this.#rules = rules;
  }

  replace(list: NetworkList): void {
    if (list.id === this.list.id) return;
    this.list = list;
    this.#lookups.clear();
  }

  /** Returns the rejection of a request, if its network is banned under one of these rules. */
  decide(
    rules: readonly Rule[],
    request: Pick<CountedRequest, "client" | "getKeyText">,
    now: EpochMs,
  ): Decision | undefined {
    if (this.list.id === "") return undefined;
    let rejection: Decision | undefined;
    for (const rule of rules) {
      const lookup = this.#getLookup(rule);
      if (lookup === null) continue;
      const until = request.client
        ? lookup(request.client)
        : lookUpKey(lookup, request.getKeyText(this.#rules.indexOf(rule)));
      if (until > (rejection?.retryAt ?? now))
        rejection = {
          ...createAdmission(rule),
          admitted: false,
          how: "blocked",
          ban: "manual",
          isNetworkBanned: true,
          retryAt: epochMs(until),
        };
    }
    return rejection;
  }

  #getLookup(rule: Rule): Lookup | null {
    let lookup = this.#lookups.get(rule);
    if (lookup === undefined) {
      // A ban is stored under the rule for clients without a plan, and applies to all plans.
      const { version } = this.#rules.find(({ name }) => name === rule.name) as Rule;
      const bans = this.list.bans.flatMap(([ruleVersion, network, until]) => {
        const range = ruleVersion === version && parseIpRange(network);
        return range ? { ...range, until } : [];
      });
      lookup = bans.length === 0 ? null : compileLookup(bans.sort((a, b) => b.until - a.until));
      this.#lookups.set(rule, lookup);
    }
    return lookup;
  }
}

/**
 * An address that is not banned takes one binary search. For a banned one, the list is halved until one end remains.
 * @param bans the latest end first
 */
function compileLookup(bans: readonly (IpRange & { readonly until: number })[]): Lookup {
  const ranges = new IpRanges(bans);
  const latest = bans[0]?.until as number;
  let longer: Lookup | undefined;
  let shorter: Lookup | undefined;
  return (client) => {
    if (!ranges.has(client)) return 0;
    if (latest === bans.at(-1)?.until) return latest;
    longer ??= compileLookup(bans.slice(0, bans.length >> 1));
    shorter ??= compileLookup(bans.slice(bans.length >> 1));
    return longer(client) || shorter(client);
  };
}
