/**
 * Delivers an owner's quota warnings, at least once, to the queue `WARN_QUEUE` and the webhook `WARN_URL`.
 *
 *     stored with the account's row ──▶ sent ──accepted──▶ deleted
 *                                        ▲  └─failed, or the object crashed─▶ alarm, after a delay ─┐
 *                                        └──────────────────────────────────────────────────────────┘
 *
 * The platform sends nothing before the rows are durable, so every retry has the same id as the first
 * attempt. Each client has at most one stored warning for each level: a new warning replaces an undelivered one.
 */

import { type Env, isEnabled, readSecret } from "../../platform/env.ts";
import { WARNING_RETRY_MIN } from "../../shared/owner/quota/warning.ts";
import type { QuotaWarning } from "../../shared/protocol/quota-warning.ts";
import { type DurationMs, durationMs, type EpochMs, epochMs } from "../../shared/time.ts";
import { CALL_TIMEOUT } from "../calls.ts";
import type { Kv } from "../kv.ts";

/** A warning's row name is this prefix, the account's name, and the level with its kind. Version 0.10.0 omits the level. */
export const WARNING_PREFIX = "warning:";

/** A warning that is still undelivered after this time gets one last attempt. */
const WARNING_TTL: DurationMs = durationMs(86_400_000);
/**
 * The maximum number of warnings retried at a time. Any more would time out while they wait for a connection.
 */
const RETRY_BATCH_MAX = 100;

type StoredWarning = readonly [warning: QuotaWarning, repeatAt: number];

export class WarningSender {
  readonly #ctx: { readonly storage: { readonly kv: Kv }; waitUntil(work: Promise<unknown>): void };
  readonly #env: Env;

  constructor(ctx: DurableObjectState, env: Env) {
    this.#ctx = ctx;
    this.#env = env;
  }

  /**
   * Stores a warning and sends it. Returns the time at which the alarm must call `retryDue`, or `undefined`
   * if no receiver is configured or ENFORCE is off.
   */
  add(account: string, warning: QuotaWarning, now: EpochMs): EpochMs | undefined {
    const { WARN_QUEUE, WARN_URL, ENFORCE } = this.#env;
    const hasReceiver = (WARN_QUEUE || WARN_URL) && isEnabled(ENFORCE, true);
    return hasReceiver
      ? this.#attempt(`${WARNING_PREFIX}${account}:${warning.kind ?? ""}${warning.level}`, warning, now)
      : undefined;
  }

  /**
   * Resends the warnings that are due. Returns the time of the next retry, or `undefined` if no warning is
   * stored.
   */
  retryDue(now: EpochMs): EpochMs | undefined {
    const rows = [...this.#ctx.storage.kv.list<StoredWarning>({ prefix: WARNING_PREFIX })];
    let next = Number.POSITIVE_INFINITY;
    let tries = 0;
    for (const [row, [warning, at]] of rows) {
      const isRetried = at <= now && tries++ < RETRY_BATCH_MAX;
      next = Math.min(next, isRetried ? this.#attempt(row, warning, now) : at);
    }
    return Number.isFinite(next) ? epochMs(Math.max(next, now + WARNING_RETRY_MIN)) : undefined;
  }

  /** Stores a warning for its next retry, and sends it. Returns the time of that retry. */
  #attempt(row: string, warning: QuotaWarning, now: EpochMs): EpochMs {
    const { kv } = this.#ctx.storage;
    const ageMs = now - warning.at;
    const retryAt = epochMs(now + Math.max(WARNING_RETRY_MIN, ageMs));
    if (ageMs < WARNING_TTL) {
      kv.put(row, [warning, retryAt] satisfies StoredWarning);
    } else {
      kv.delete(row);
    }

    // Delete the row after the delivery, unless a newer warning has replaced it.
    const { id, rule } = warning;
    const sent = send(warning, this.#env, now).then(
      () => (kv.get(row) as StoredWarning | undefined)?.[0].id === id && kv.delete(row),
      (error) => console.error(JSON.stringify({ event: "warning-failed", rule, error: String(error) })),
    );
    this.#ctx.waitUntil(sent);
    return retryAt;
  }
}

/**
 * Sends a warning to the queue, and then to the webhook. Webhooks are signed according to Standard Webhooks
 * (standardwebhooks.com), so its libraries can verify them.
 */
async function send(warning: QuotaWarning, env: Env, now: EpochMs): Promise<void> {
  await env.WARN_QUEUE?.send(warning);
  if (!env.WARN_URL) {
    return;
  }

  const [WARN_URL = "", WARN_SECRET] = await Promise.all([
    readSecret(env, "WARN_URL"),
    readSecret(env, "WARN_SECRET"),
  ]);
  // Check the URL here, because the error of `fetch` would quote it, and it may contain a secret.
  if (!/^https?:/i.test(WARN_URL.trim()) || !URL.canParse(WARN_URL)) {
    throw new Error("WARN_URL is not an HTTP URL");
  }
  if (!WARN_SECRET) {
    throw new Error("WARN_SECRET is not set");
  }

  const { id } = warning;
  const body = JSON.stringify(warning);
  const seconds = `${Math.floor(now / 1000)}`;
  const secret = Uint8Array.fromBase64(WARN_SECRET.replace(/^whsec_/, ""));
  const key = await crypto.subtle.importKey("raw", secret, { name: "HMAC", hash: "SHA-256" }, false, [
    "sign",
  ]);
  const signature = await crypto.subtle.sign(
    "HMAC",
    key,
    new TextEncoder().encode(`${id}.${seconds}.${body}`),
  );

  const response = await fetch(WARN_URL, {
    method: "POST",
    body,
    // Following a redirect would turn the POST into a GET, whose response would be mistaken for an
    // acknowledgement.
    redirect: "manual",
    signal: AbortSignal.timeout(CALL_TIMEOUT),
    headers: {
      "Content-Type": "application/json",
      "webhook-id": id,
      "webhook-timestamp": seconds,
      "webhook-signature": `v1,${new Uint8Array(signature).toBase64()}`,
    },
  });
  await response.body?.cancel();
  if (!response.ok) {
    throw new Error(`WARN_URL responded with status ${response.status}`);
  }
}
