/**
 * Delivers an owner's warnings, at least once, to the queue `WARN_QUEUE` and the webhook `WARN_URL`.
 *
 *    stored with the account's row ──▶ sent ──taken──▶ deleted
 *                                       ▲  └─failed, or the object died─▶ the alarm, after a pause ─┐
 *                                       └───────────────────────────────────────────────────────────┘
 *
 * The platform lets nothing leave before the rows are durable, so every repeat has the id of the first. A client has one stored warning:
 * its next one replaces one that was never taken.
 */

import { WARNING_PAUSE } from "../shared/owner/warning.ts";
import type { QuotaWarning } from "../shared/protocol/quota-warning.ts";
import { type DurationMs, durationMs, type EpochMs, epochMs } from "../shared/time.ts";
import { CALL_MAX } from "./calls.ts";
import { type Env, isOn, readSecret } from "./env.ts";
import type { Kv } from "./report-store.ts";

/** Before the account's name. */
export const WARNING_PREFIX = "warning:";

/** A warning that nobody has taken for so long is given up after one more try. */
const WARNING_LIFE: DurationMs = durationMs(86_400_000);
/** An object with many clients repeats so many at a time: more would wait for a connection until their time is over. */
const REPEATS_MAX = 100;

type StoredWarning = readonly [warning: QuotaWarning, repeatAt: number];

export class Warnings {
  readonly #ctx: { readonly storage: { readonly kv: Kv }; waitUntil(work: Promise<unknown>): void };
  readonly #env: Env;

  constructor(ctx: DurableObjectState, env: Env) {
    this.#ctx = ctx;
    this.#env = env;
  }

  /** Stores a warning and sends it. Returns when the alarm has to call `repeat`; `undefined` if nobody gets warnings. */
  add(account: string, warning: QuotaWarning, now: EpochMs): EpochMs | undefined {
    const { WARN_QUEUE, WARN_URL, ENFORCE } = this.#env;
    const isWanted = (WARN_QUEUE || WARN_URL) && isOn(ENFORCE, true);
    return isWanted ? this.#try(WARNING_PREFIX + account, warning, now) : undefined;
  }

  /** Sends the warnings again that are due. Returns when to call this again; `undefined` if none is stored. */
  repeat(now: EpochMs): EpochMs | undefined {
    let next = Number.POSITIVE_INFINITY;
    let tries = 0;
    for (const [row, [warning, at]] of [
      ...this.#ctx.storage.kv.list<StoredWarning>({ prefix: WARNING_PREFIX }),
    ])
      next = Math.min(next, at <= now && tries++ < REPEATS_MAX ? this.#try(row, warning, now) : at);
    return Number.isFinite(next) ? epochMs(Math.max(next, now + WARNING_PAUSE)) : undefined;
  }

  #try(row: string, warning: QuotaWarning, now: EpochMs): EpochMs {
    const { kv } = this.#ctx.storage;
    const ageMs = now - warning.at;
    const repeatAt = epochMs(now + Math.max(WARNING_PAUSE, ageMs));
    if (ageMs < WARNING_LIFE) kv.put(row, [warning, repeatAt] satisfies StoredWarning);
    else kv.delete(row);
    const { id, rule } = warning;
    const sent = send(warning, this.#env, now).then(
      () => (kv.get(row) as StoredWarning | undefined)?.[0].id === id && kv.delete(row),
      (error) => console.error(JSON.stringify({ event: "warning-failed", rule, error: String(error) })),
    );
    this.#ctx.waitUntil(sent);
    return repeatAt;
  }
}

/** Webhooks are signed as Standard Webhooks (standardwebhooks.com) has it, so its libraries verify them. */
async function send(warning: QuotaWarning, env: Env, now: EpochMs): Promise<void> {
  await env.WARN_QUEUE?.send(warning);
  if (!env.WARN_URL) return;
  const [WARN_URL = "", WARN_SECRET] = await Promise.all([
    readSecret(env, "WARN_URL"),
    readSecret(env, "WARN_SECRET"),
  ]);
  // The error of `fetch` would quote the URL, which may contain a secret.
  if (!/^https?:/i.test(WARN_URL.trim()) || !URL.canParse(WARN_URL))
    throw new Error("WARN_URL is not an HTTP URL");
  if (!WARN_SECRET) throw new Error("WARN_SECRET is not set");
  const { id } = warning;
  const body = JSON.stringify(warning);
  const seconds = `${Math.floor(now / 1000)}`;
  const secret = Uint8Array.from(atob(WARN_SECRET.replace(/^whsec_/, "")), (one) => one.charCodeAt(0));
  const key = await crypto.subtle.importKey("raw", secret, { name: "HMAC", hash: "SHA-256" }, false, [
    "sign",
  ]);
  const signed = await crypto.subtle.sign("HMAC", key, new TextEncoder().encode(`${id}.${seconds}.${body}`));
  const response = await fetch(WARN_URL, {
    method: "POST",
    body,
    // A redirection would turn the POST into a GET, and its answer would pass for a receipt.
    redirect: "manual",
    signal: AbortSignal.timeout(CALL_MAX),
    headers: {
      "Content-Type": "application/json",
      "webhook-id": id,
      "webhook-timestamp": seconds,
      "webhook-signature": `v1,${btoa(String.fromCharCode(...new Uint8Array(signed)))}`,
    },
  });
  await response.body?.cancel();
  if (!response.ok) throw new Error(`WARN_URL answers ${response.status}`);
}
