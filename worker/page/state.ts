/**
 * Everything the page knows, built from the messages of the stream. Nothing here uses the clock or the
 * document. Messages change it in place, because copying thousands of claims for each would take too long.
 */
import { newest } from "../../shared/protocol/change.ts";
import { Everywhere } from "../../shared/telemetry/everywhere.ts";
import type {
  Accuracy,
  Counts,
  Keys,
  LimitedClients,
  LiveClient,
  LiveMessage,
  LiveNews,
  LiveRule,
  SignedChange,
} from "../../shared/telemetry/live.ts";
import { foldLimited, type Remembered } from "./episodes.ts";
import { Series } from "./series.ts";

/** The most claims to keep. The oldest are dropped first. */
const CLAIMS_MAX = 5_000;

export interface State {
  /** The latest time in any message, ms since 1970. */
  now: number;
  /** The time of the first message, ms since 1970. */
  beganAt: number;
  /** The data centre that serves the stream. */
  pop: string;
  /** True if the token allows changes. */
  mayChange: boolean;
  deployed: readonly LiveRule[];
  /** By version, with the limits in force. */
  rules: ReadonlyMap<string, LiveRule>;
  readonly counts: Map<string, Counts>;
  readonly keys: Map<string, Keys>;
  /** The clients that are denied now, and the history, by region. */
  readonly limited: Map<string, LimitedClients>;
  readonly memory: Map<string, Remembered>;
  /** Regions without reports, with the platform's error message. */
  readonly silent: Map<string, string | undefined>;
  /** The last announcement for each key, by `claimName`. Oldest first. */
  readonly claims: Map<string, LiveNews>;
  client: LiveClient | null;
  accuracy: Accuracy | null;
  /** Limited clients and manual changes of all regions. */
  readonly everywhere: Everywhere;
  /** Announcements since the page was opened. */
  announcements: number;
  /** For the selected rule, or for all. */
  series: Series;
}

export const emptyState = (): State => ({
  now: 0,
  beganAt: 0,
  pop: "",
  mayChange: true,
  deployed: [],
  rules: new Map(),
  counts: new Map(),
  keys: new Map(),
  limited: new Map(),
  memory: new Map(),
  silent: new Map(),
  claims: new Map(),
  client: null,
  accuracy: null,
  everywhere: new Everywhere(),
  announcements: 0,
  series: new Series(),
});

/** Identifies a claim by rule version and key. */
export const claimName = ({ rule, hash }: Pick<LiveNews, "rule" | "hash">): string => `${rule} ${hash}`;

/** Adds a message. Returns new announcements, without those that were in force before. */
export function fold(state: State, message: LiveMessage): readonly LiveNews[] {
  state.now = Math.max(state.now, message.kind === "hello" ? message.now : message.at);
  state.everywhere.take(message);
  switch (message.kind) {
    case "hello":
      state.pop = message.pop;
      state.beganAt ||= message.now;
      state.mayChange = message.mayChange !== false;
      state.deployed = message.rules;
      state.rules = new Map(message.rules.map((rule) => [getRuleKey(rule), rule]));
      // After `hello`, everything in force is sent again.
      state.claims.clear();
      state.silent.clear();
      return [];
    case "counts":
      state.silent.delete(message.region);
      state.series.add(state.counts.get(message.region), message);
      state.counts.set(message.region, message);
      return [];
    case "keys":
      state.silent.delete(message.region);
      state.keys.set(message.region, message);
      return [];
    case "limited":
      state.silent.delete(message.region);
      foldLimited(state, message);
      return [];
    case "news":
      return foldNews(state, message.news, message.standing);
    case "client":
      state.client = message;
      return [];
    case "accuracy":
      state.accuracy = message;
      return [];
    case "roster":
      state.silent.delete(message.region);
      return [];
    case "silent":
      state.silent.set(message.region, message.error);
      return [];
    case "beat":
      return [];
    default:
      // A newer Worker may send messages that this page does not know.
      message satisfies never;
      return [];
  }
}

/** A rule's key in `State.rules`. A version that plans share leads to the variant for clients without a plan. */
export const getRuleKey = ({ variantId, version }: LiveRule): string => variantId ?? version;

/** Gives the rules the limits of the changes that are in force now, and returns these changes. */
export function applyChanges(state: State, now: number): readonly SignedChange[] {
  const known = newest([...state.limited.values()].flatMap(({ ruleChanges = [] }) => ruleChanges));
  const changes = known.filter(({ until, ruleVersion }) => until > now && state.rules.has(ruleVersion));
  const changed = (rule: LiveRule): LiveRule => {
    const change = changes.find(({ ruleVersion }) => ruleVersion === getRuleKey(rule));
    return change === undefined
      ? rule
      : { ...rule, limit: change.limit ?? rule.limit, mode: change.mode ? "shadow" : rule.mode };
  };
  state.rules = new Map(state.deployed.map((rule) => [getRuleKey(rule), changed(rule)]));
  return changes;
}

function foldNews(state: State, news: readonly LiveNews[], standing: boolean): readonly LiveNews[] {
  const fresh = news.filter((told) => {
    const name = claimName(told);
    const known = state.claims.get(name);
    // Each region reports the same announcement, at different times.
    if (known !== undefined && !isNewer(told, known)) return false;
    state.claims.delete(name);
    state.claims.set(name, told);
    return true;
  });
  for (const [name, { claimedUntil, blockedUntil }] of state.claims) {
    const isOver = Math.max(claimedUntil ?? 0, blockedUntil ?? 0) <= state.now;
    if (isOver || state.claims.size > CLAIMS_MAX) state.claims.delete(name);
  }
  if (standing) return [];
  state.announcements += fresh.length;
  return fresh;
}

const isNewer = (a: LiveNews, b: LiveNews): boolean =>
  a.epoch === b.epoch ? a.version > b.version : a.epoch > b.epoch;
