/** The dashboard's state, built from the messages of the stream. Nothing here uses the clock or the DOM. */

import type { ClientStatus } from "../../../../shared/client-status.ts";
import { ClientChanges } from "../../../api/logic/client-changes.ts";
import type {
  Accuracy,
  Counts,
  Keys,
  LimitedClients,
  LiveAnnouncement,
  LiveClient,
  LiveRule,
} from "../../../api/logic/dashboard-stream.ts";
import type { DenialPeriodView } from "../../../metrics/logic/messages.ts";
import { GlobalView } from "../../logic/global-view.ts";
import type { SelectedClient } from "../clients/selected-client.ts";
import { Series } from "../traffic/series.ts";
import { StreamGaps } from "./stream-gaps.ts";

/** The history of one region. */
export interface CachedHistory {
  readonly minutes: Map<number, readonly [requests: number, denied: number]>;
  readonly hours: Map<number, readonly [requests: number, denied: number]>;
  /** The denial periods by client, including the current ones. */
  readonly episodes: Map<string, readonly DenialPeriodView[]>;
  /** The end of the latest denial period that was evicted; 0 if none was. */
  forgottenAt: number;
}

/** A client's status, as the Worker has read it from the client's owner. */
export interface KnownStatus {
  readonly client: SelectedClient;
  readonly status: ClientStatus;
  /** When the read began. */
  readonly at: number;
  /** The usage that isolates had reported by then. */
  readonly reported?: number | undefined;
}

export interface State {
  /** The latest time in any message, as Unix time in milliseconds. */
  now: number;
  /** The time of the first message, as Unix time in milliseconds. */
  beganAt: number;
  /** The POP that serves the stream. */
  pop: string;
  /** True if the token allows changes. */
  mayChange: boolean;
  deployed: readonly LiveRule[];
  /** The mistakes in the configuration, if a rule is invalid. */
  configProblems: readonly string[];
  /** The rules by version, with the limits that are in effect. */
  rules: ReadonlyMap<string, LiveRule>;
  readonly counts: Map<string, Counts>;
  readonly keys: Map<string, Keys>;
  /** The clients that are being rejected now (`limited`) and the history (`memory`), by region. */
  readonly limited: Map<string, LimitedClients>;
  readonly memory: Map<string, CachedHistory>;
  readonly gaps: StreamGaps;
  /** The regions whose hub is unreachable, with the platform's error message. */
  readonly silent: Map<string, string | undefined>;
  /** The last announcement for each key, by `getClaimId`. Oldest first. */
  readonly claims: Map<string, LiveAnnouncement>;
  client: LiveClient | null;
  /** The statuses of other clients, by `getClientId`. Oldest first. */
  readonly statuses: Map<string, KnownStatus>;
  readonly changes: ClientChanges;
  accuracy: Accuracy | null;
  /** Limited clients and manual changes of all regions. */
  readonly everywhere: GlobalView;
  /** Announcements since the page was opened. */
  announcements: number;
  /** The imported bans and overrides that the stream has announced. No manual change records them. */
  importedEntries: number;
  /** The commands that this page has sent. */
  ownCommands: number;
  /** For the selected rule, or for all. */
  series: Series;
}

export const createState = (): State => ({
  now: 0,
  beganAt: 0,
  pop: "",
  mayChange: true,
  deployed: [],
  configProblems: [],
  rules: new Map(),
  counts: new Map(),
  keys: new Map(),
  limited: new Map(),
  memory: new Map(),
  gaps: new StreamGaps(),
  silent: new Map(),
  claims: new Map(),
  client: null,
  statuses: new Map(),
  changes: new ClientChanges(),
  accuracy: null,
  everywhere: new GlobalView(),
  announcements: 0,
  importedEntries: 0,
  ownCommands: 0,
  series: new Series(),
});

/** Identifies a claim by rule version and key. */
export const getClaimId = ({ rule, hash }: Pick<LiveAnnouncement, "rule" | "hash">): string =>
  `${rule} ${hash}`;

/**
 * Returns a rule's key in `State.rules`. If plans share a version, that version is the key of the variant for
 * clients without a plan.
 */
export const getRuleKey = ({ variantId, version }: LiveRule): string => variantId ?? version;
