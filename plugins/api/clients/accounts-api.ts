/**
 * The calls of the HTTP API and the service binding that inspect or change one client. It parses their input, calls the
 * operations in `worker/operations/`, and converts the outcome.
 */

import { ceilCost } from "../../../shared/rules/costs/cost.ts";
import { WHOLE_SITE } from "../../../shared/rules/lists/site-bans.ts";
import { adjust } from "../../../worker/operations/adjustments/adjustments.ts";
import { charge } from "../../../worker/operations/adjustments/charge.ts";
import { commandSite } from "../../../worker/operations/bans/site-commands.ts";
import type { Scope } from "../../../worker/operations/call.ts";
import {
  command,
  commandUnlogged,
  listTargets,
} from "../../../worker/operations/commands/client-commands.ts";
import type {
  ClientCall,
  ClientCommand,
  ClientOutcome,
} from "../../../worker/operations/commands/command-results.ts";
import type { Counter } from "../../../worker/operations/counter.ts";
import { describeAdjustment } from "../../../worker/operations/outcome.ts";
import type { AdjustmentType } from "../../../worker/operations/request-bounds.ts";
import { parseBindingOptions } from "../../../worker/remote/binding-options.ts";
import { parseBlock, parseKey, parseOverride } from "../../../worker/remote/limit-request.ts";
import { toDecision } from "../../../worker/remote/requests-api.ts";
import type { AccountState, AdjustmentDecision } from "../../../worker/remote/results.ts";
import type { HubsApi } from "../hubs-api.ts";
import { parseAdjustment, parseCharge } from "./adjustment-schemas.ts";
import { addHiddenBans } from "./client-status.ts";
import { commandByAddress } from "./counter-address.ts";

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
    const outcome = await commandByAddress(this.#scope, this.#hubs, this.#validate(client), order);
    return kind === "block" ? outcome : addHiddenBans(this.#scope, this.#hubs, client, outcome);
  }

  /** Inspects a client under one rule, for a caller that follows the hubs or searches the other rules itself. */
  async inspect(client: ClientCall): Promise<ClientOutcome> {
    const send = client.rule === WHOLE_SITE ? commandSite : command;
    return send(this.#scope, this.#validate(client), { kind: "inspect" });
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

  async adjust(type: AdjustmentType, input: unknown): Promise<AdjustmentDecision> {
    const { rule, key, plan, anchor, who, ...adjustment } = parseAdjustment(type, input);
    const amount = type === "refund" ? ceilCost(adjustment.amount) : adjustment.amount;
    const outcome = await adjust(
      this.#scope,
      { rule, key, plan, anchor, who },
      {
        ...adjustment,
        type,
        amount,
        isDefaultAmount: type === "refund" && (input as { cost?: unknown }).cost === undefined,
      },
    );
    return { ...toDecision(outcome), ...describeAdjustment(outcome) };
  }

  /** @param limit only the service binding accepts it */
  async charge(input: unknown, limit?: number | "unlimited" | null): Promise<AdjustmentDecision> {
    const { idempotencyKey, ...request } = parseCharge(input);
    const [{ rule }] = this.#scope.rules.listByName(request.rule);
    const call = { ...request, ...parseBindingOptions(rule, { limit }) };

    const outcome = await charge(this.#scope, call, idempotencyKey);
    return { ...toDecision(outcome), ...describeAdjustment(outcome) };
  }

  /** Returns each counter that the key may stand for, including those of plans. */
  listCounters(client: ClientCall): readonly Counter[] {
    return listTargets(this.#scope, this.#validate(client)).flat();
  }

  /** The hash of the counter that the key itself names. */
  getHash(client: ClientCall): string {
    return listTargets(this.#scope, client)[0][0].hash;
  }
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
