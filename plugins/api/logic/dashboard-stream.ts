/**
 * The JSON messages of the dashboard's stream. Times are Unix time in milliseconds. `rule` is a rule's
 * version (16 hex digits), which refers to the rules in `hello`.
 *
 *    isolates ──reports──▶ RegionHub ──counts, keys, announcements──▶ Worker ──one stream──▶ dashboard
 *                          KeyOwner ──────client────────────────────▶
 */

import type { ClientStatus } from "../../../shared/client-status.ts";
import type { HubOverload, SheddingPeriod } from "../../../shared/hub/periods.ts";
import type { Region } from "../../../shared/places/region.ts";
import type { CommandResult } from "../../../shared/protocol/command-result.ts";
import type { AttributedRuleChange, ManualChangeView } from "../../../shared/protocol/manual-change.ts";
import type { RuleSettings } from "../../../shared/rules/rule-settings.ts";
import type { DurationMs } from "../../../shared/time.ts";
import { durationMs } from "../../../shared/time.ts";
import type { AccuracyStats } from "../../accuracy/logic/messages.ts";
import type {
  DenialPeriodView,
  KeyCount,
  LimitedSetDelta,
  RuleMinute,
  TimelineEvent,
  UnreachableOwners,
} from "../../metrics/logic/messages.ts";

/**
 * The minimum interval between two dashboard updates. Announcements of claims and blocks are sent
 * immediately.
 */
export const LIVE_UPDATE_INTERVAL: DurationMs = durationMs(1_000);

/** A rule of the Worker that serves the dashboard. */
export interface LiveRule extends RuleSettings {
  readonly version: string;
  /**
   * Only for a plan that shares `version` with its rule: the id that a temporary change of this plan has as
   * `ruleVersion`.
   */
  readonly variantId?: string;
  readonly name: string;
  readonly plan?: string;
  readonly limit: number;
  /** The highest limit that an override can have. Set only if a token bucket's `burst` lowers that maximum. */
  readonly maxOverride?: number;
  readonly windowMs: number;
  readonly threshold: number;
  readonly algorithm: string;
  readonly mode: "enforce" | "shadow";
  /** A description of the maximum overshoot. */
  readonly guarantee: string;
  /** Decides requests while an owner is unreachable. */
  readonly onFailure: "local" | "open" | "closed";
  /** True if the rule records usage. */
  readonly usage?: true;
  /** True if a middleware counts the rule's requests by IP address. */
  readonly countsAddresses?: true;
  /** True if a middleware reads the rule's keys from requests, so that no request has a key from code. */
  readonly readsKeys?: true;
  /** What a top-up can add: quota for the current period, or also credits. Absent if the rule has no periods. */
  readonly topUp?: "quota" | "credits";
  /** True while the variable `ENFORCE` is false. */
  readonly enforceOff?: true;
}

/** The first message of every stream. */
export interface Hello {
  readonly kind: "hello";
  readonly now: number;
  /** The POP of the Worker that serves the stream. */
  readonly pop: string;
  readonly rules: readonly LiveRule[];
  /** False for `VIEW_TOKEN`, which cannot make changes. */
  readonly mayChange: boolean;
  /** The mistakes in the configuration, if a rule is invalid. */
  readonly problems?: readonly string[];
}

/** The decisions at one POP since its isolates started. The counters only grow. */
export interface PopCounts {
  readonly pop: string;
  /** Isolates that reported within the last minute. */
  readonly isolates: number;
  /** By rule version: one number for each of `OUTCOMES`, in that order. */
  readonly rules: Readonly<Record<string, readonly number[]>>;
  /** Requests that no rule covered. */
  readonly unlimited: number;
}

/** The maximum number of clients in `LimitedClients`. */
export const LIMITED_SHOWN_MAX = 100;

/** Counts of one region. Replaces the region's previous message. */
export interface Counts {
  readonly kind: "counts";
  readonly at: number;
  readonly region: Region;
  readonly pops: readonly PopCounts[];
  /** The minutes that may have changed since the previous message. */
  readonly minutes: readonly RuleMinute[];
}

/** The busiest clients of one region, busiest first. Replaces the region's previous message. */
export interface Keys {
  readonly kind: "keys";
  readonly at: number;
  readonly region: Region;
  readonly keys: readonly KeyCount[];
}

/** An owner's announcement to all POPs. */
export interface LiveAnnouncement {
  readonly rule: string;
  readonly key: string;
  readonly hash: string;
  readonly epoch: number;
  readonly version: number;
  /** The POP that sent the first lease request. */
  readonly claimedBy: string | null;
  readonly claimedUntil: number | null;
  readonly blockedUntil: number | null;
  /** The end of a manual or automatic ban, if there is one. */
  readonly bannedUntil?: number;
  /** True if a block was lifted manually. */
  readonly released: boolean;
  /** The client's limit, including top-ups and credits. */
  readonly limit?: number;
  /** Set if the announcement only asks the isolates for their usage, as each inspection does. */
  readonly isSurvey?: true;
  /** True if an import has set or removed the client's ban or override. */
  readonly isImported?: boolean;
  /** For a manual ban: the name of its rule. It is absent once the client's account has moved to another hash. */
  readonly bannedUnder?: string;
}

/**
 * The first batch has all active announcements (`standing` is true). Later batches have new announcements as
 * they arrive.
 */
export interface AnnouncementBatch {
  readonly kind: "news";
  readonly at: number;
  readonly standing: boolean;
  readonly news: readonly LiveAnnouncement[];
}

/**
 * The selected client: its owners' accounts, one for each plan of the rule, and its timeline (`story`),
 * oldest first.
 */
export interface LiveClient {
  readonly kind: "client";
  readonly at: number;
  /** The rule's name and the key, as requested. */
  readonly rule: string;
  readonly key: string;
  /** The key's hash. */
  readonly hash: string;
  /** The client's hashes from before an edit of the rule or a new secret. */
  readonly earlierHashes?: readonly string[];
  readonly accounts: readonly (CommandResult & { readonly plan?: string })[];
  /** One for each account. */
  readonly statuses: readonly ClientStatus[];
  readonly story: readonly TimelineEvent[];
  /** Why the accounts may not describe the client's requests. */
  readonly warning?: string | undefined;
  /** The keys of the site-wide bans that are known to apply to the client. */
  readonly siteBans?: readonly string[] | undefined;
  /** A sentence that explains why the accounts are missing. */
  readonly problem: string | null;
  /** Set if the client may have changed since `at`. The stream reads a client that keeps changing only every few minutes. */
  readonly isOutdated?: true;
}

export interface Accuracy {
  readonly kind: "accuracy";
  readonly at: number;
  readonly rules: readonly AccuracyStats[];
}

/**
 * The clients that one region rejects, worst first and at most 100. `GlobalView` has the total number.
 * `adrift` lists unreachable owners. Replaces the region's previous message.
 */
export interface LimitedClients {
  readonly kind: "limited";
  readonly at: number;
  readonly region: Region;
  readonly clients: readonly DenialPeriodView[];
  readonly adrift: readonly UnreachableOwners[];
  readonly changes: readonly ManualChangeView[];
  /** Includes changes that have ended. */
  readonly ruleChanges: readonly AttributedRuleChange[];
  /** Includes periods that have ended. */
  readonly shedding: readonly SheddingPeriod[];
  /** Changes whenever a network or a site-wide ban is set or lifted. */
  readonly networksId?: string;
  /** Set if the hub is overloaded, or has recently been. */
  readonly overload?: HubOverload | undefined;
}

/**
 * Changes to the set of clients that are limited in one region: they were rejected within the last minute, or
 * their retry time has not passed yet. `GlobalView` merges the sets of all regions.
 */
export interface LimitedSetMessage extends LimitedSetDelta {
  readonly kind: "roster";
  readonly region: Region;
}

/** A result of `POST /v1/find`: the client with that key under one rule. */
export interface FoundClient {
  /** The rule's name. */
  readonly rule: string;
  readonly hash: string;
  /** The client's hashes from before an edit of the rule or a new secret. */
  readonly earlierHashes?: readonly string[];
  /** One account for each plan. Empty while the owners are unreachable. */
  readonly accounts: readonly (CommandResult & { readonly plan?: string })[];
  /** One for each account. */
  readonly statuses: readonly ClientStatus[];
  /** How the rule interprets the given text, such as `header:x-api-key=acme-prod`. */
  readonly key: string;
  /** Set if no client is known by the text itself, and `key` is its decoded form. */
  readonly isDecoded?: true;
  /** Set if the key is in a banned network, or if the rule's requests may use another key. */
  readonly warning?: string;
}

/**
 * The response of `POST /v1/block`, `unblock` and `override` for several clients, whose hashes are in `keys`.
 */
export interface BulkChangeResult {
  /**
   * The owners of the `reached` clients executed the command. Those of the `failed` clients did not reply, so their
   * state is unknown.
   */
  readonly reached: number;
  readonly failed: number;
  /** How many of the `reached` clients keep a longer ban. Absent if none does. */
  readonly keptLongerBans?: number;
}

/**
 * The region's hub is unreachable, so its earlier messages are stale. Any later message from the region
 * clears this state.
 */
export interface HubUnreachable {
  readonly kind: "silent";
  readonly at: number;
  readonly region: Region;
  /** The platform's error message, if there is one. */
  readonly error?: string;
}

/** Sent after a few seconds without any other message. */
export interface HeartbeatMessage {
  readonly kind: "beat";
  readonly at: number;
}

export type LiveMessage =
  | Hello
  | Counts
  | Keys
  | LimitedClients
  | LimitedSetMessage
  | AnnouncementBatch
  | LiveClient
  | Accuracy
  | HubUnreachable
  | HeartbeatMessage;
