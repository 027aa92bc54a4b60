/**
 * What owners have said about the clients whose preflights this isolate counts. A client's requests may all reach other
 * isolates, so only its owner knows its limit.
 */
import type { Env } from "../../platform/env.ts";
import { sleep, withTimeout } from "../../platform/timer.ts";
import { BLOCK_TTL } from "../../shared/isolate/bans/blocks.ts";
import type { LocalLimits } from "../../shared/isolate/clients/local-limits.ts";
import type { CommandResult } from "../../shared/protocol/commands.ts";
import type { KeyHash } from "../../shared/protocol/policy.ts";
import { getMaxReplacementLimit } from "../../shared/rules/bounds/capacity.ts";
import type { Rule } from "../../shared/rules/rule.ts";
import { isUnlimited } from "../../shared/unlimited.ts";
import { READ_STATE, sendCommand } from "./owners/command.ts";
import { type NamedKey, parseKeyHash } from "./owners/named-key.ts";
import type { WaitUntilContext } from "./owners/wait-until.ts";

/** Beyond this number, the oldest is dropped, and its owner is asked again. */
const CLIENTS_MAX = 10_000;

/** A preflight waits this long for the owner, unless its rule has a `deadline`. A later reply serves the next preflight. */
const REPLY_WAIT_MS = 1_000;
const POLL_MS = 20;

export interface PreflightClient {
  /** Set if an override, a top-up or credits change the client's limit. */
  limit?: number | undefined;
  /** When the client's ban, or its time over the limit, ends. */
  blockedUntil?: number | null;
  /** True if the owner has seen a request or a command for the client. */
  isKnown?: boolean;
  /** The temporary change of the rule under which the owner was asked. */
  changeId?: number | undefined;
  validUntil: number;
  /** Until then, parallel preflights wait for the call that is in flight. */
  pendingUntil: number;
}

export class PreflightClients {
  readonly #env: Env;
  readonly #clients = new Map<KeyHash, PreflightClient>();

  constructor(env: Env) {
    this.#env = env;
  }

  /** Returns the owner's last reply, however old. */
  get(hash: KeyHash): Readonly<PreflightClient> | undefined {
    return this.#clients.get(hash);
  }

  /** Call this when the client's state may have changed. */
  invalidate(hash: KeyHash): void {
    const client = this.#clients.get(hash);
    if (client !== undefined) {
      client.validUntil = 0;
    }
  }

  /** Asks the owner, unless its last reply is still valid. If the owner fails, that reply stays. */
  async refresh(
    { rule, latestChange: change }: LocalLimits,
    hash: KeyHash,
    ctx: WaitUntilContext,
  ): Promise<void> {
    const clients = this.#clients;
    const client = clients.get(hash) ?? { validUntil: 0, pendingUntil: 0 };
    clients.set(hash, client);
    if (clients.size > CLIENTS_MAX) {
      clients.delete(clients.keys().next().value as KeyHash);
    }

    // Poll, because a request cannot rely on the promise of another.
    for (const until = client.pendingUntil; client.pendingUntil === until && until > Date.now();) {
      await sleep(POLL_MS);
    }
    if (client.validUntil > Date.now() && client.changeId === change?.id) {
      return;
    }

    const waitMs = rule.deadline === "auto" ? REPLY_WAIT_MS : rule.deadline;
    client.validUntil = Date.now() + BLOCK_TTL;
    client.changeId = change?.id;
    client.pendingUntil = Date.now() + waitMs;

    // A preflight's plan is not that of the client's requests, so the account keeps its own.
    const key: NamedKey = { ...parseKeyHash(hash), change, limit: rule.plan ? "stored" : "unknown" };
    const asked = sendCommand(this.#env, rule, key, READ_STATE, ctx).then(
      (account) => Object.assign(client, describeClient(rule, account)),
      () => undefined,
    );
    ctx.waitUntil(asked);
    await withTimeout(asked, waitMs);
    client.pendingUntil = 0;
  }
}

function describeClient(rule: Rule, account: CommandResult): Partial<PreflightClient> {
  const { limit, override, topUp, creditQuota, blockedUntil, count, epoch } = account;
  const countable = isUnlimited(limit) ? limit : Math.min(limit, getMaxReplacementLimit(rule));
  return {
    limit: override || topUp || creditQuota ? countable : undefined,
    blockedUntil,
    isKnown: count > 0 || epoch > 0,
  };
}
