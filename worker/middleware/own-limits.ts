/**
 * Limits that a site's code gives as numbers. Such a number is an override at the client's owner, marked as the code's. So the count
 * goes on when the number changes, the API and the live page see one client, and an override by hand comes first.
 *
 *   a number ─┬─ this isolate has told the owner, and has heard of no other limit since ─▶ the request is decided at once
 *             └─ else ─▶ the owner is told, for TELL_MAX at most ─────────────────────────▶ the request is decided
 *
 * While the owner cannot be told, requests go by the limit that it has, or by `on_failure` with the rule's own.
 */
import { sleep, within } from "../../coordinator/timer.ts";
import { Budget } from "../../shared/budget.ts";
import type { Clients } from "../../shared/isolate/clients.ts";
import { type KeyHasher, tagOf } from "../../shared/keys/key.ts";
import type { Countable } from "../../shared/rules/requested.ts";
import type { Rule } from "../../shared/rules/rule.ts";
import {
  after,
  type DurationMs,
  durationMs,
  type EpochMs,
  earlier,
  epochMs,
  NEVER,
} from "../../shared/time.ts";
import { command } from "../api/command.ts";
import type { NamedKey } from "../api/named-keys.ts";
import type { Limiter } from "../limiter.ts";
import type { Visit } from "../request.ts";

/** Clients that an isolate remembers, about 200 bytes each. The owner of a forgotten one is told again. */
const CLIENTS_MAX = 8_192;
/** An owner takes up to 0.4 s to tell all isolates of a new limit, and may be on the other side of the world. */
const TELL_MAX: DurationMs = durationMs(1_500);
/** The same number is told no more often, so that a disagreement with the owner does not cost a call for each request. */
const TELLS_APART: DurationMs = durationMs(1_000);
/** Requests must not wait for a promise of another request, so they look at the shared data this often. */
const LOOK_PAUSE: DurationMs = durationMs(10);
const HOUR: DurationMs = durationMs(3_600_000);
/** Twice the longest window or block, and well below what an owner allows. */
const LIFE_MAX: DurationMs = durationMs(62 * 24 * HOUR);

/** What an isolate has told a client's owner. */
interface ToldLimit {
  /** `undefined` for the rule's limit. */
  readonly limit: number | undefined;
  readonly at: EpochMs;
  /** Requests wait for the owner's reply until then. */
  waitUntil: EpochMs;
  /** `undefined` before the reply, and if there was none. */
  reply?: { readonly limit: number | undefined; readonly renewAt: EpochMs };
}

interface ToldLimits {
  /** By the client's tag, the oldest first. */
  readonly clients: Map<string, ToldLimit>;
  /** As for claims: a flood of clients must not become a flood of objects. */
  readonly budget: Budget;
}

const byLimiter = new WeakMap<Limiter, ToldLimits>();

/**
 * Makes sure that a client has the limit which the site's code says. Returns a promise if the request has to wait for that.
 * @param said `undefined` for the rule's limit
 */
export function keepLimit(
  visit: Visit,
  limiter: Limiter,
  index: number,
  requested: Countable,
  said: number | undefined,
): Promise<unknown> | undefined {
  const { clients, rules, shown } = limiter;
  const rule = rules[index] as Rule;
  // The rule's own limit needs no override, unless somebody has changed that for everybody.
  const limit =
    said === rule.limit && clients.allowances[index]?.change?.limit === undefined ? undefined : said;
  const now = epochMs(Date.now());
  const hasher = clients.hashers[index] as KeyHasher;
  hasher.tag(requested.keyOf(index));
  const slot = clients.table.lookup(hasher.hi, hasher.lo);
  const heard = slot < 0 ? undefined : clients.at(slot)?.credit.limitAt(now);
  const all = byLimiter.get(limiter) ?? {
    clients: new Map<string, ToldLimit>(),
    budget: new Budget(200, 50),
  };
  byLimiter.set(limiter, all);
  const tag = `${hasher.hi}.${hasher.lo}`;
  const last = all.clients.get(tag);
  if (last === undefined && limit === undefined && heard === undefined) return undefined;

  const isSame = last !== undefined && last.limit === limit;
  if (isSame && last.waitUntil > now) return replied(last);
  if (isSame && after(last.at, TELLS_APART) > now) return undefined;
  const reply = isSame ? last.reply : undefined;
  const isRight = reply !== undefined && reply.limit === heard;
  if ((isRight && reply.renewAt > now) || !all.budget.take(now)) return undefined;
  // No request waits for a renewal, or for an owner that did not reply the last time.
  const isWaited = !isSame || (reply !== undefined && !isRight);
  const told: ToldLimit = { limit, at: now, waitUntil: isWaited ? after(now, TELL_MAX) : NEVER };
  all.clients.delete(tag);
  all.clients.set(tag, told);
  if (all.clients.size > CLIENTS_MAX) all.clients.delete(all.clients.keys().next().value as string);
  const hash = hasher.hash(requested.keyOf(index));
  const key = { hash, tagLo: hasher.lo, label: shown.labelOf?.(requested, index) };
  const telling = tell(visit, clients, index, key, told);
  visit.background.waitUntil(telling);
  return isWaited ? within(telling, TELL_MAX) : undefined;
}

async function replied(told: ToldLimit): Promise<void> {
  while (told.waitUntil > Date.now()) await sleep(LOOK_PAUSE);
}

/**
 * How long a number holds at the owner. At least half of that is left at any request. It has to cover a window, or `Retry-After` would be
 * computed with the rule's limit. It also has to cover a block and the steps back after it: a number that is told after its end looks like a
 * higher limit, and pardons the client.
 */
function lifeOf({ window, blockFor = durationMs(0), blockAgain = [] }: Rule): number {
  const rememberedMs = (1 + blockAgain.length) * Math.max(blockFor, ...blockAgain);
  return Math.min(LIFE_MAX, Math.max(HOUR, 2 * window, 2 * rememberedMs));
}

async function tell(
  { env, config }: Visit,
  clients: Clients,
  index: number,
  key: NamedKey,
  told: ToldLimit,
): Promise<void> {
  const rule = clients.rules[index] as Rule;
  const lifeMs = lifeOf(rule);
  const until = after(told.at, durationMs(lifeMs));
  const limit = told.limit === undefined ? { limit: null } : { limit: told.limit, until };
  try {
    const action = { kind: "override", byCode: true, ...limit } as const;
    const { override } = await command({ ...env, ...config.objects }, rule, key, action);
    const renewAt = earlier(after(told.at, durationMs(lifeMs / 4)), override?.until ?? until);
    // Isolates are not told a limit of 0, so they would not notice its end: the number is told again and again.
    told.reply =
      override?.limit === 0 ? { limit: undefined, renewAt: NEVER } : { limit: override?.limit, renewAt };
    if (override !== null) askFirst(clients, index, key, override.until);
  } catch {
    // `command` has logged it, and a later request tries again.
  } finally {
    told.waitUntil = NEVER;
  }
}

/** The owner announces only changes. An isolate that began later would admit by the rule's threshold, and tell the rule's limit. */
function askFirst(clients: Clients, index: number, { hash, label }: NamedKey, until: EpochMs): void {
  const now = epochMs(Date.now());
  const { hi, lo } = tagOf(hash);
  const slot = clients.table.find(index, hi, lo, now);
  const blocks = slot < 0 ? undefined : clients.open(slot, hash, label, now)?.credit.blocks;
  if (blocks === undefined) return;
  blocks.ownerFirstUntil = until;
  blocks.doubt(now);
}
