/**
 * What isolates, the owner of a client and hubs tell each other. To read the core, go on with `isolate/request.ts`, where a
 * request comes in, and `owner/account.ts`, where an Ask does.
 *
 *    isolate ── Ask ──▶ owner          isolate ◀── Answer ── owner ── News ──▶ hubs ── FeedFrame ──▶ all isolates
 *
 * A client is one key under one rule, and has one owner. A hub is a region's object that passes News on to isolates.
 *
 * `spent`, `confirmed` and `credit` are totals since the isolate came to know the client, so a message may be lost,
 * repeated or overtaken. Messages say how long ago or for how long, never when, so no two clocks need to agree.
 *
 * To add a field, add it to its schema here. Make it optional: the release before leaves it out, and does not read it.
 */

import * as v from "valibot";
import { type DurationMs, durationMs } from "../time.ts";
import { changeSchema, termsSchema } from "./change-fields.ts";
import { count, flag, hex, isCount, isPositive, length, list, positive } from "./fields.ts";
import { limitValueSchema } from "./limit.ts";
import { policySchema } from "./policy.ts";

/**
 * How long an owner waits for what other isolates hold. They answer within 350 ms from the far side of the world; one
 * that has ended never does, and its client must not wait for it again and again.
 */
export const RECALL_MAX: DurationMs = durationMs(600);

/** A request that fits so soon waits for that. What an owner knows is about so old, so a denial that close to the end would often be wrong. */
export const SOON: DurationMs = durationMs(150);

/**
 * How long a grant for an Ask with `once` may be used. A slower answer costs a second Ask. One window later, a request that needs the
 * same room waits for about this long, as the owner does not know when the grant was used.
 */
export const ONCE_LIFE: DurationMs = durationMs(600);

/** Cost that was admitted at one moment. */
export interface SpentAgo {
  readonly agoMs: DurationMs;
  readonly cost: number;
}

/**
 * Written as one row of numbers, how long ago and cost in turn. An Ask has dozens of them, and an owner reads all: a schema for
 * each would take longer than the rest of its work.
 */
const recent = v.pipe(
  v.custom<readonly unknown[]>(Array.isArray),
  v.rawTransform(({ dataset: { value: said }, addIssue, NEVER }): readonly SpentAgo[] => {
    const spent: SpentAgo[] = [];
    for (let place = 0; place < said.length; place += 2) {
      const [agoMs, cost] = [said[place], said[place + 1]];
      if (!isCount(agoMs) || !isPositive(cost)) {
        addIssue();
        return NEVER;
      }
      spent.push({ agoMs: durationMs(agoMs), cost });
    }
    return spent;
  }),
);

const askSchema = v.object({
  /** The isolate's id, a dot, and a number that is new whenever it forgot the client in between. */
  source: v.pipe(v.string(), v.minLength(1)),
  /** The data centre, an IATA code. */
  pop: v.string(),
  rule: policySchema,
  /** The newest change of the rule that the isolate has heard of. */
  change: v.optional(termsSchema),
  /**
   * The number that the Worker's code gave as the limit, which `rule` has as well. With `null` the code gave none. If the field is
   * missing, the client keeps the number that it had last.
   */
  codeLimit: v.optional(v.nullable(count)),
  /**
   * No recent request is behind this Ask, so the limit that it states may be outdated or a default. The owner keeps the limit of the
   * client's latest request. Otherwise a mere report could lift a penalty, or replace the client's number.
   */
  keepsLimit: flag,
  key: hex(32),
  /** The readable key, only where `KEY_DISPLAY` allows it. */
  label: v.optional(v.string()),
  /** Increases with every new content. A repetition differs in its times alone. */
  seq: count,
  /** The highest epoch of the owner that this isolate has heard of for the client, 0 for none. */
  epochSeen: count,
  /** Cost that the isolate has admitted. */
  spent: count,
  /** The part of `spent` that an answer has confirmed. */
  confirmed: count,
  /**
   * When the last of `spent` was admitted, newest first: all of the last window, and of a bucket what the owner has yet to
   * hear of. The owner takes from it what is new to it.
   */
  recent,
  /** Cost set aside for requests that have credit here and are not decided yet, as when another rule has yet to. */
  kept: count,
  /** The part of `kept` that comes back if another rule denies its request, or its answer does not count. Left out for 0. */
  keptOpen: v.optional(count),
  /** `spent` will not go beyond this before the answer is here. `credit − spent − kept` is unused. */
  credit: count,
  /** Costs of the requests that wait, oldest first. */
  want: list(positive),
  /** The places in `want` of requests that another rule may yet deny. Left out for none. */
  wantOpen: v.optional(list(count)),
  /** Whether it wants a loan for requests to come. */
  refill: v.boolean(),
  /**
   * No report may follow. In return the isolate lets the requests in within the answer's `creditMs` or asks again, so the owner can count
   * its grant as spent by then.
   */
  once: flag,
  /** A request has waited as long as it may for credit that is reserved for others: the owner should deny rather than wait for credit that others may return. */
  isLast: flag,
  /** The owner may hold back its answer for so long, to recall credit that `want` needs. */
  patienceMs: length,
});
export const asksSchema = list(askSchema);
/** An isolate says what was spent there, and asks for more credit. */
export type Ask = Readonly<v.InferOutput<typeof askSchema>>;

const notice = {
  /** Rises whenever the owner is loaded anew. */
  epoch: count,
  /** Rises with all that the owner says: the newer word replaces the older. */
  version: count,
  /** The limit is used up for so long: spent, not merely lent. */
  fullMs: v.optional(length),
  /** Barred for so long, whatever the count. */
  barredMs: v.optional(length),
  /** Under a rule with `block_for`: this bar is no penalty, as somebody set it by hand. For display only. */
  ordered: flag,
  /** For so long nobody admits anything without asking. */
  askFirstMs: v.optional(length),
  /** The limit under which this was decided. `fullMs` says nothing about a request with a higher limit. Older releases omit it. */
  quota: v.optional(limitValueSchema),
  /** Set if the ban is a penalty. A request with a higher limit lifts it, and so does an enforced rule if it was earned in shadow mode. */
  penalty: v.optional(v.object({ limit: count, shadow: flag })),
  /** The limit of the client's override, if it has one. */
  limit: v.optional(positive),
  /** How long a manual override lasts; 0 if `limit` is a number from code. Older releases omit this field: then `askFirstMs` is an upper bound. */
  overrideMs: v.optional(length),
  /** The newest change of the rule that the owner knew of when it said this. */
  changeId: v.optional(positive),
};
/** Whether the client is over its limit. */
export type Notice = Readonly<v.InferOutput<v.ObjectSchema<typeof notice, undefined>>>;

/** The usual answer. It carries denials, too: see `retryMs`. */
const grantedSchema = v.object({
  kind: v.literal("granted"),
  ...notice,
  seq: count,
  /** `spent` may go up to this from now on. It pays for `want` in order, each whole or not at all. */
  credit: count,
  /** How long that may be used, from when the Ask left. */
  creditMs: length,
  /**
   * For each of `want` that it does not pay for, in order: denied, and when it would fit if nobody spends anything more.
   * 0: others hold what it needs and were asked for it, or another rule may yet deny them, or it fits in a moment. Ask again.
   */
  retryMs: list(length),
  /** Nothing was left to lend. After so long there may be something. */
  moreMs: v.optional(length),
  /** What is left for everyone, and when all of the quota is back if nobody spends anything more. For display only. */
  remaining: count,
  resetMs: length,
  /** The client's last number from code, in reply to an Ask without `codeLimit`. */
  codeLimit: v.optional(count),
  /** How many isolates the owner knows to have seen the client; only if the policy says `tellSources`. */
  sources: v.optional(count),
  /** The owner has much to do, and lends more. For display only. */
  busy: flag,
});
/** The owner has taken the Ask into account. */
export type Granted = Readonly<v.InferOutput<typeof grantedSchema>>;

const passedSchema = v.object({ kind: v.picklist(["replaced", "crowded"]), seq: count });
/**
 * `replaced`: a later Ask of the same isolate has come, and that one is answered. `crowded`: too many isolates see the client
 * to list one more.
 */
export type Passed = Readonly<v.InferOutput<typeof passedSchema>>;

export type Answer = Granted | Passed;
export const replySchema = v.object({ answers: list(v.variant("kind", [grantedSchema, passedSchema])) });

const newsItemSchema = v.object({
  key: hex(32),
  ruleVersion: hex(16),
  label: v.optional(v.string()),
  /** The data centre whose Ask came first, for display only. */
  claimedBy: v.optional(v.string()),
  ...notice,
  /** The client is claimed for so long: isolates report at once what they admit silently. */
  claimedMs: length,
  /**
   * These sources are asked to say what they have spent and to return the rest: a request waits for it, or more than the limit
   * was spent.
   */
  recall: list(v.string()),
  /**
   * The limit is used up, but nobody was denied yet. Isolates go on asking: a client that keeps to its limit would otherwise be denied
   * where this news arrives late.
   */
  undenied: flag,
  /** Somebody looks at the client: every isolate says what it has spent. */
  tell: flag,
  sources: v.optional(count),
  /** Somebody lifted a block by hand, or began the count anew. */
  released: flag,
  /** A hub claimed the client, which it saw at many isolates. For display only. */
  found: flag,
  /** Somebody has just barred the client by hand: hubs store that. */
  byHand: flag,
});
export const newsSchema = list(newsItemSchema);
/** What an owner tells all isolates. */
export type News = Readonly<v.InferOutput<typeof newsItemSchema>>;

export const feedSchema = v.object({
  /** The hub's incarnation; a hub that restarts numbers its feed anew under another one. */
  feed: v.string(),
  /** The number before the first news here: a watcher that is not there yet has missed some. */
  after: count,
  /** The number of the last news here. */
  upTo: count,
  news: newsSchema,
  /** All changes of rules that the hub keeps: in the first frame of a connection, and whenever there is a new one. */
  changes: v.optional(list(changeSchema)),
  /** Somebody looks at this region: for how long, and which clients are wanted, as rule version, dot, tag. */
  watched: v.optional(v.object({ forMs: length, keys: list(v.string()) })),
});
/** What a hub tells each isolate that watches it. */
export type FeedFrame = Readonly<v.InferOutput<typeof feedSchema>>;
