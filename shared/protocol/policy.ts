/** What an owner must know of a rule. It travels in every Ask, so that an owner needs no configuration. */
import * as v from "valibot";
import { CALENDAR_UNITS, isTimeZone } from "../calendar.ts";
import { ALGORITHM_NAMES } from "../rules/algorithm-names.ts";
import type { DurationMs } from "../time.ts";
import { count, flag, hex, isPositive, length, list, positive } from "./fields.ts";

export type { KeyHash } from "../keys/hash.ts";
export type { Algorithm } from "../rules/capacity.ts";

const fields = v.object({
  /** 16 hex digits that name the rule's counters. */
  version: hex(16),
  /** The rule's name, for display only. */
  name: v.string(),
  /** The request's plan, if the rule's plans share one counter. */
  plan: v.optional(v.string()),
  /** The rule rejects nobody. A penalty that is earned under it ends when the rule is enforced. */
  shadow: flag,
  algorithm: v.picklist(ALGORITHM_NAMES),
  /** Cost admitted per window, worldwide. A limit of 0 would have no one to admit: see `none`. */
  limit: positive,
  /** Nothing is admitted. Owners of the release before do not know that, and go by `limit`, which is 1 then. */
  none: flag,
  /** This key's windows. One of no length would have no end. */
  grid: v.object({ lengthMs: v.custom<DurationMs>(isPositive), offsetMs: length }),
  /** Fixed windows of the calendar. `grid` is right for the one in which this was said. */
  calendar: v.optional(v.object({ unit: v.picklist(CALENDAR_UNITS), timeZone: v.string() })),
  /** The cost at one isolate from which on the owner hears of the client. */
  threshold: v.optional(positive),
  /** Whether answers and announcements say how many sources see the key: sources set their threshold by it. */
  tellSources: flag,
  /** The largest share of what is left that may be granted ahead of being asked for; left out, nothing. */
  lease: v.optional(v.pipe(v.number(), v.gtValue(0), v.maxValue(1))),
  /** Cost that a source may admit beyond `threshold − 1` before an owner has answered; for figures only. */
  grace: v.optional(positive),
  /** What a full token bucket holds; left out, the limit. */
  burst: v.optional(positive),
  /** The rule's ratio of burst to limit, if both come from a number from code. They are rounded then, so an override cannot scale them. */
  burstRatio: v.optional(v.pipe(v.number(), v.finite(), v.gtValue(0))),
  /**
   * Marks a strict rule in what the first release stored. Nothing else of it is read.
   */
  reserve: v.optional(v.object({ sources: positive, each: positive, claimed: count })),
  /** What costs more than is left is owed, and counts once there is room for it. */
  carries: v.optional(v.literal(true)),
  /** Nothing is charged: it counts what requests hold, for a window at most. */
  atOnce: v.optional(v.literal(true)),
  /** How long a denied key stays barred; left out, no longer than it is full. */
  blockForMs: v.optional(length),
  /** The same for the second time, the third, and so on. Owners of the release before go by `blockForMs` each time. */
  blockAgainMs: v.optional(list(length)),
  /** The share of the limit at which the owner warns. Owners of the release before warn of nothing. */
  warnAt: v.optional(v.number()),
  /** Requests without room wait for turns, so they are denied at once, and wait in no Ask. */
  waits: flag,
});
export type RulePolicy = Readonly<v.InferOutput<typeof fields>>;

export const policySchema = v.pipe(fields, v.transform(withKnownZone));

/** On an older platform a zone may have no name yet. Then the grid has to do, which is right for now. */
function withKnownZone({ calendar, ...policy }: RulePolicy): RulePolicy {
  return calendar === undefined || !isTimeZone(calendar.timeZone) ? policy : { ...policy, calendar };
}

/** What stands in the place of an isolate's id where a hub asks: it claims what others saw, and admits nothing. */
export const HUB_SOURCE = "hub";
export const isolateOf = (source: string): string => source.slice(0, source.lastIndexOf("."));

/** Whether a hub asks for a client that it saw at many isolates. It admits nothing. */
export const isHub = (source: string): boolean => isolateOf(source) === HUB_SOURCE;
