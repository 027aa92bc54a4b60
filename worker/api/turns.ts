/**
 * Turns by name: a program that calls somebody else's API waits until there is room, first come first served in the whole world, and says
 * when the call is over. The owner keeps the places (`shared/owner/turns.ts`), and this file asks again until the turn has come.
 */
import type { Env } from "../../coordinator/env.ts";
import { sleep } from "../../coordinator/timer.ts";
import { hex64 } from "../../shared/keys/hash.ts";
import type { TurnResult } from "../../shared/protocol/command-result.ts";
import { COMMAND_MAX, type CommandResult } from "../../shared/protocol/commands.ts";
import type { Rule } from "../../shared/rules/rule.ts";
import {
  between,
  type DurationMs,
  durationMs,
  type EpochMs,
  epochMs,
  secondsUntil,
} from "../../shared/time.ts";
import type { LimitDecision } from "./answers.ts";
import { command } from "./command.ts";
import { HOLD_MS, type TurnRequest, Unavailable } from "./limit-request.ts";
import type { NamedKey } from "./named-keys.ts";

/** Longest wait within one call to an owner, which has to answer before the call is given up. */
const STAND_MAX: DurationMs = durationMs(COMMAND_MAX - 2_000);

/** Pauses after failed calls: an owner that died is back at once, and one that is out of reach should not be asked all the time. */
const PAUSES_MS = [0, 50, 200, 500, 1_000];

interface TurnAsked extends Pick<TurnRequest, "waitMs" | "holdMs" | "ticket"> {
  readonly cost: number;
  /** Of a request: it has waited since then. */
  readonly cameAt?: EpochMs;
  /** When the caller began to wait, if that was before this call. */
  readonly since?: EpochMs;
  /** Once this returns true, the wait ends with the owner's next reply. The caller keeps its ticket. */
  readonly isOutdated?: () => boolean;
  /** The caller does not wait behind so many others. */
  readonly places?: number;
  /** After an abort the owner is not called again. The caller still has to settle the ticket. */
  readonly signal?: AbortSignal | undefined;
}

/** @param key the rule's key that is meant */
export async function acquire(env: Env, rule: Rule, key: NamedKey, asked: TurnAsked): Promise<LimitDecision> {
  const { waitMs = 0, holdMs = HOLD_MS, ticket = newTicket(), cost, cameAt, places, signal } = asked;
  const since = cameAt ?? asked.since ?? epochMs(Date.now());
  let failures = 0;
  for (;;) {
    signal?.throwIfAborted();
    const waitedMs = between(since, epochMs(Date.now()));
    const leftMs = durationMs(Math.max(0, waitMs - waitedMs));
    try {
      const result = await command(env, rule, key, {
        ...{ kind: "acquire", ticket, cost, waitedMs, places, cameAt, holdMs: durationMs(holdMs) },
        waitMs: durationMs(Math.min(leftMs, STAND_MAX)),
      });
      failures = 0;
      const { turn } = result;
      const isOver = turn?.state !== "waits" || epochMs(Date.now()) - since >= waitMs;
      if (isOver || asked.isOutdated?.()) return decided(result, turn, rule, key, ticket);
    } catch (error) {
      const pauseMs = PAUSES_MS[failures] ?? PAUSES_MS.at(-1) ?? 0;
      failures += 1;
      if (!(error instanceof Unavailable) || leftMs <= pauseMs) throw error;
      await sleep(pauseMs * (0.5 + Math.random()));
    }
  }
}

export const newTicket = (): string => {
  const [hi = 0, lo = 0] = crypto.getRandomValues(new Uint32Array(2));
  return hex64(hi, lo);
};

function decided(
  { limit, count, resetAt }: CommandResult,
  turn: TurnResult | undefined,
  rule: Rule,
  { hash }: NamedKey,
  ticket: string,
): LimitDecision {
  const admitted = turn?.state === "held";
  const told = {
    admitted,
    how: "owner",
    rule: rule.name,
    limit,
    remaining: Math.max(0, limit - count),
    resetAt,
  } as const;
  if (admitted) return { ...told, receipt: `${rule.version}.${hash}.${ticket}` };
  const retryAt: EpochMs | undefined = turn?.retryAt;
  return {
    ...told,
    ...(retryAt !== undefined && {
      retryAfterSeconds: Math.max(1, secondsUntil(retryAt, epochMs(Date.now()))),
    }),
    ...(turn?.state === "waits" && { ticket }),
  };
}
