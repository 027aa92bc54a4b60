/**
 * The calls of the HTTP API and the service binding that inspect or change one client. It parses their input, calls the
 * operations in `worker/operations/`, and converts the outcome.
 */

import type { ClientStatus } from "../../../shared/client-status.ts";
import { appliesToKey } from "../../../shared/entries/earlier-groups.ts";
import { IP_PREFIX } from "../../../shared/request/address.ts";
import { WHOLE_SITE } from "../../../shared/rules/lists/site-bans.ts";
import { commandSite, parseAddress } from "../../../worker/operations/bans/site-commands.ts";
import type { Scope } from "../../../worker/operations/call.ts";
import { command, commandUnlogged } from "../../../worker/operations/commands/client-commands.ts";
import {
  type ClientCall,
  type ClientCommand,
  type ClientOutcome,
  hasQuota,
} from "../../../worker/operations/commands/command-results.ts";
import { listTargets } from "../../../worker/operations/commands/command-targets.ts";
import { type Counter, lookUp } from "../../../worker/operations/counter.ts";
import { parseBlock, parseKey, parseOverride } from "../../../worker/remote/command-request.ts";
import type { AccountState } from "../../../worker/remote/results.ts";
import type { HubsApi } from "../hubs-api.ts";
import type { BanHints, StatusResult } from "../logic/status-query.ts";
import { addBanReasons } from "./ban-reasons.ts";
import { commandByAddress } from "./counter-address.ts";
import { addHiddenBans } from "./hashed-clients.ts";
import { BanFinder, buildStatus, fetchStatuses, type Reading } from "./status-reader.ts";
import { parseStatusRequest } from "./status-schemas.ts";

export class AccountsApi {
  readonly #scope: Scope;
  readonly #hubs: HubsApi;

  constructor(scope: Scope, hubs: HubsApi) {
    this.#hubs = hubs;
    this.#scope = scope;
  }

  /** @param params `{ seconds }` for a ban, and `{ limit, seconds }` for an override, or `null` to remove that */
  async command(kind: ClientCommand["kind"], client: ClientCall, params?: unknown): Promise<ClientOutcome> {
    const order = parseCommand(kind, params);
    const outcome = await commandByAddress(
      linkAddress(this.#scope, client),
      this.#hubs,
      this.#validate(client),
      order,
    );
    return kind === "block" ? outcome : addHiddenBans(this.#scope, this.#hubs, client, outcome);
  }

  /** Inspects a client under one rule, for a caller that follows the hubs or searches the other rules itself. */
  async inspect(client: ClientCall): Promise<ClientOutcome> {
    const send = client.rule === WHOLE_SITE ? commandSite : command;
    return send(this.#scope, this.#validate(client), { kind: "inspect" });
  }

  /**
   * Returns the status of each account of a command's outcome.
   * @param isInspection true if the outcome has the exact usage. The bans then get their reasons too.
   */
  async listStatuses(
    { counters }: ClientOutcome,
    isInspection: boolean,
    { bans: hints, networks }: BanHints = {},
  ): Promise<readonly ClientStatus[]> {
    const scope = this.#scope;
    const finder = new BanFinder(
      scope,
      counters.flatMap(({ counter }) => counter ?? []),
      networks,
    );
    return Promise.all(
      counters.map(async (outcome) => {
        const { own, bans, counter } = outcome;
        const fits = counter ? hasQuota(counter.rule, own) : own.blockedUntil === null;
        const known: Reading = { own, bans, counter, hasQuota: fits, isExact: isInspection };
        if (!isInspection) {
          return buildStatus(known);
        }

        const status = buildStatus(await finder.complete(known, hints));
        return addBanReasons(scope, outcome, status);
      }),
    );
  }

  /** Reads the status of several clients, at a fraction of the cost of their inspections. */
  async fetchStatuses(input: unknown): Promise<StatusResult> {
    const { clients, networks } = parseStatusRequest(input);
    const queries = clients.map(({ rule, key, by, ...query }) => ({
      ...query,
      counters: this.listCounters({ rule, key, byHash: by === "hash" }),
    }));
    return { statuses: await fetchStatuses(this.#scope, queries, networks) };
  }

  /** The rule and the key may come from a path, a query or RPC, which no schema has checked. */
  #validate(client: ClientCall): ClientCall {
    if (client.rule !== WHOLE_SITE) {
      this.#scope.rules.listByName(client.rule);
    }
    if (!client.byHash) {
      parseKey(client.key);
    }
    return client;
  }

  /** One part of a bulk change, which its caller logs. */
  async commandInBulk(
    kind: ClientCommand["kind"],
    client: ClientCall,
    params: unknown,
  ): Promise<ClientOutcome> {
    return commandUnlogged(this.#scope, client, parseCommand(kind, params));
  }

  /** Returns each counter that the key may stand for, including those of plans. */
  listCounters(client: ClientCall): readonly Counter[] {
    return listTargets(this.#scope, this.#validate(client)).flat();
  }

  /** Returns the client's hashes from before an edit of its rule or a new secret. Its entries keep them until it returns. */
  findEarlierHashes(client: ClientCall): { readonly earlierHashes?: readonly string[] } {
    // A network and a site-wide ban have no counter, and a hash does not reveal its key.
    const hasCounters =
      client.rule !== WHOLE_SITE &&
      !client.byHash &&
      this.#scope.rules.listCounters(client.rule).every((handle) => lookUp(handle, client.key));
    const counters = hasCounters ? this.listCounters(client).filter(({ byHash }) => !byHash) : [];
    const hashes = counters.flatMap(({ handle: { limiter, index }, resolved: { key } }) =>
      limiter.groups
        .listAll(index)
        .filter((group) => group.role !== "foreign" && appliesToKey(group, key))
        .map(({ hasher }) => hasher.hash(key)),
    );
    return hashes.length > 0 ? { earlierHashes: [...new Set(hashes)] } : {};
  }

  /** The hash of the counter that the key itself names. */
  getHash(client: ClientCall): string {
    return listTargets(this.#scope, client)[0][0].hash;
  }
}

/**
 * The site-wide ban of an IP address is stored under a hash of its own. This adds the address's hashes under the rules to the
 * published change, so that the dashboard can tell which of its rows is banned.
 */
function linkAddress(scope: Scope, { rule, key }: ClientCall): Scope {
  const address = rule === WHOLE_SITE ? parseAddress(key)?.format(128) : undefined;
  const { publish } = scope.caller;
  if (address === undefined || publish === undefined) {
    return scope;
  }

  const others = scope.rules.selectCounters().flatMap((handle) => {
    const counter = `${handle.rule.key}` === "ip" ? lookUp(handle, IP_PREFIX + address) : undefined;
    return counter ? [[handle.rule.ruleId, counter.hash] as const] : [];
  });
  return {
    ...scope,
    caller: { ...scope.caller, publish: (change, displayKey) => publish({ ...change, others }, displayKey) },
  };
}

function parseCommand(kind: ClientCommand["kind"], params: unknown): ClientCommand {
  if (kind === "block") {
    return { kind, ...parseBlock(params) };
  }
  if (kind !== "override") {
    return { kind };
  }
  return params === null ? { kind, limit: null } : { kind, ...parseOverride(params) };
}

/** Returns the client's account, or one account for each plan that has its own counter. */
export const listAccounts = ({ counters }: ClientOutcome): readonly AccountState[] =>
  counters.map(({ account }) => account);
