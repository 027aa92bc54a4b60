/** Generates the dashboard stream of a busy deployment, with many claimed clients. The caller supplies the time. */

import type {
  Counts,
  Keys,
  LimitedClients,
  LiveAnnouncement,
  LiveClient,
  LiveMessage,
  LiveRule,
} from "../../plugins/api/logic/dashboard-stream.ts";
import {
  type DenialPeriodView,
  type HistoryView,
  type KeyCount,
  OUTCOMES,
  type TimelineEvent,
} from "../../plugins/metrics/logic/messages.ts";
import type { Region } from "../../shared/places/region.ts";
import { type EpochMs, epochMs } from "../../shared/time.ts";

/** Each POP with the region of its hub. */
const POPS: readonly (readonly [pop: string, region: Region])[] = [
  ["LHR", "weur"],
  ["CDG", "weur"],
  ["FRA", "weur"],
  ["WAW", "eeur"],
  ["ORD", "enam"],
  ["IAD", "enam"],
  ["SJC", "wnam"],
  ["GRU", "sam"],
  ["JNB", "afr"],
  ["DXB", "me"],
  ["SIN", "apac"],
  ["NRT", "apac"],
  ["SYD", "oc"],
];
const RULES: readonly LiveRule[] = [
  ["login", 20, 4],
  ["search", 120, 10],
  ["site", 300, 20],
].map(([name, limit, threshold], index) => ({
  version: String(index + 1).repeat(16),
  name: String(name),
  limit: Number(limit),
  windowMs: 60_000,
  threshold: Number(threshold),
  algorithm: "sliding-window",
  mode: "enforce",
  guarantee: `at most ${limit} in every window of 1m worldwide`,
  onFailure: "local",
}));
/** The share of requests for each of `OUTCOMES`. */
const SHARES = [0, 0.42, 0.05, 0.22, 0.28, 0, 0, 0.03] as const;
/** The peak demand of each audited client as a share of the limit, in descending order. */
const DEMANDS = Array.from({ length: 250 }, (_, index) => 3 / (1 + index / 4));
/** The most clients that a hub reports. */
const REPORTED_KEYS_MAX = 100;
const WINDOW_MS = 60_000;
/** The POPs that each client reaches. */
const POPS_PER_CLIENT = 3;

export interface FeedOptions {
  readonly claims: number;
  readonly requestsPerSecond: number;
  /** The announcements per second. */
  readonly newsPerSecond: number;
}

export class Feed {
  readonly #options: FeedOptions;
  readonly #counts = new Map<string, number[][]>();
  readonly #startedAt: number;
  readonly #timeline: TimelineEvent[] = [];
  #versions = 0;
  #sentAt: number;

  constructor(options: FeedOptions, now: number) {
    this.#options = options;
    this.#startedAt = now;
    this.#sentAt = now;
    for (const [pop] of POPS) {
      this.#counts.set(
        pop,
        RULES.map(() => OUTCOMES.map(() => 0)),
      );
    }
  }

  /** Returns the messages that start a stream. */
  first(now: number): readonly LiveMessage[] {
    const news = Array.from({ length: this.#options.claims }, (_, index) =>
      this.#createAnnouncement(index, now),
    );
    return [
      { kind: "hello", mayChange: true, now, pop: "LHR", rules: RULES },
      { kind: "news", at: now, standing: true, news },
      ...this.next(now),
    ];
  }

  /** Returns the messages for the time since the last call. */
  next(now: number): readonly LiveMessage[] {
    const seconds = (now - this.#sentAt) / 1_000;
    this.#sentAt = now;
    const requestsPerCounter = (seconds * this.#options.requestsPerSecond) / POPS.length / RULES.length;
    for (const rules of this.#counts.values()) {
      for (const outcomes of rules) {
        for (const [index, share] of SHARES.entries()) {
          outcomes[index] = (outcomes[index] ?? 0) + requestsPerCounter * share;
        }
      }
    }
    const regions = [...new Set(POPS.map(([, region]) => region))];
    const announcementCount = Math.round(seconds * this.#options.newsPerSecond);
    const news = Array.from({ length: announcementCount }, () =>
      this.#createAnnouncement(this.#versions, now),
    );
    return [
      ...regions.map((region) => this.#createCounts(region, now)),
      ...regions.map((region) => this.#createKeys(region, now)),
      ...(this.#options.claims === 0 ? [] : regions.map((region) => this.#createLimitedClients(region, now))),
      ...(news.length > 0 ? [{ kind: "news", at: now, standing: false, news } as const] : []),
      {
        kind: "accuracy",
        at: now,
        rules: RULES.map(({ name, limit, threshold }) => ({
          rule: name,
          admitted: Math.round(limit * 40 + (now - this.#startedAt) / 50),
          over: 11,
          under: 2,
          worst: 3,
          bound: (POPS_PER_CLIENT - 1) * (threshold - 1),
          demand: { share: 0.01, clients: 250, peaks: DEMANDS.map((part) => Math.ceil(part * limit)) },
        })),
      },
    ];
  }

  /** Returns a selected client's details. Each call adds an event to its timeline. */
  client(rule: string, key: string, now: number): LiveClient {
    const what =
      (["seen", "claimed", "blocked", "moved", "released"] as const)[this.#timeline.length % 5] ?? "seen";
    this.#timeline.push({
      at: now,
      what,
      pop: "LHR",
      epoch: 1 + this.#timeline.length,
      until: now + WINDOW_MS,
    });
    return {
      kind: "client",
      at: now,
      rule,
      key,
      hash: findHash(key),
      accounts: [
        {
          rule,
          key,
          epoch: 3,
          window: getWindow(now),
          count: this.#timeline.length,
          limit: 20,
          resetAt: addHalfWindow(now),
          claimed: true,
          claimedBy: "LHR",
          sources: POPS_PER_CLIENT,
          blockedUntil: addHalfWindow(now),
          bannedUntil: null,
          override: null,
        },
      ],
      statuses: [
        {
          state: "at-limit",
          used: this.#timeline.length,
          limit: 20,
          hasQuota: false,
          retryAt: addHalfWindow(now),
          bans: [],
          isEnforced: true,
          isExact: true,
        },
      ],
      story: this.#timeline.slice(-100),
      problem: null,
    };
  }

  #createCounts(region: Region, at: number): Counts {
    // Each counter has its own rounding offset. Otherwise all would increase at the same moment.
    const round = (value: number, index: number, pop: string): number =>
      Math.floor(value + ((pop.charCodeAt(0) * 7 + pop.charCodeAt(1) * 3 + index) % 10) / 10);
    const pops = POPS.filter(([, popRegion]) => popRegion === region).map(([pop]) => ({
      pop,
      isolates: 4,
      rules: Object.fromEntries(
        RULES.map(({ version }, index) => [
          version,
          (this.#counts.get(pop)?.[index] ?? []).map((value) => round(value, index, pop)),
        ]),
      ),
      unlimited: 0,
    }));
    return { kind: "counts", minutes: [], at, region, pops };
  }

  #createKeys(region: Region, at: number): Keys {
    const regionPops = POPS.flatMap(([pop, popRegion], place) =>
      popRegion === region ? [{ pop, place }] : [],
    );
    const keys: KeyCount[] = [];
    for (let client = 0; client < this.#options.claims && keys.length < REPORTED_KEYS_MAX; client += 1) {
      for (const { pop, place } of regionPops) {
        // A client's POPs are adjacent in the list.
        if ((place - client + this.#options.claims * POPS.length) % POPS.length >= POPS_PER_CLIENT) {
          continue;
        }
        keys.push(createKeyCount(client, pop, place, at));
      }
    }
    return { kind: "keys", at, region, keys };
  }

  /** Every third client is rejected at all of its POPs. */
  #createLimitedClients(region: Region, at: number): LimitedClients {
    const seconds = Math.floor((at - this.#startedAt) / 1_000) + 1;
    const clients = this.#createKeys(region, at).keys.flatMap(
      ({ rule, key, hash, pop }, index): DenialPeriodView[] =>
        isBlocked(Number.parseInt(hash?.slice(0, 16) ?? "", 16))
          ? [
              {
                rule,
                name: RULES.find(({ version }) => version === rule)?.name ?? "",
                key,
                hash: hash ?? "",
                others: [],
                since: this.#startedAt,
                last: at,
                denied: seconds * (index + 1),
                perSecond: index + 1,
                pops: { [pop]: seconds * (index + 1) },
                about: { path: "GET /", country: "GB", agent: "curl/8" },
              },
            ]
          : [],
    );
    return { kind: "limited", ruleChanges: [], shedding: [], at, region, clients, adrift: [], changes: [] };
  }

  /** Returns the history that the first region's hub would have stored. */
  history(now: number): HistoryView {
    const spans = (length: number, ms: number) =>
      Array.from({ length }, (_, index): [number, number, number] => {
        const at = (Math.floor(now / ms) - index) * ms;
        return [at, 30_000 + 20_000 * Math.sin(at / 9e6), 500 + (index % 37) * 20];
      });
    return { minutes: spans(1_440, 60_000), hours: spans(168, 3_600_000), episodes: [] };
  }

  #createAnnouncement(client: number, now: number): LiveAnnouncement {
    this.#versions += 1;
    const index = client % Math.max(1, this.#options.claims);
    return {
      ...identify(index),
      epoch: 1,
      version: this.#versions,
      claimedBy: POPS[index % POPS.length]?.[0] ?? null,
      claimedUntil: now + WINDOW_MS,
      blockedUntil: isBlocked(index) ? now + WINDOW_MS : null,
      released: false,
    };
  }
}

const getWindow = (now: number): number => Math.floor(now / WINDOW_MS);
const addHalfWindow = (now: number): EpochMs => epochMs(now + WINDOW_MS / 2);
const isBlocked = (client: number): boolean => client % 3 === 0;

const identify = (
  client: number,
): { readonly rule: string; readonly key: string; readonly hash: string } => ({
  rule: RULES[client % RULES.length]?.version ?? "",
  key: `ip=198.51.${100 + (client >> 8)}.${client & 255}`,
  hash: client.toString(16).padStart(16, "0").repeat(2),
});

/** Returns the hash of a client that the page has selected by its key or by its hash. */
function findHash(key: string): string {
  const [, third, fourth] = /198\.51\.(\d+)\.(\d+)$/.exec(key) ?? [];
  return third === undefined ? key : identify(256 * (Number(third) - 100) + Number(fourth)).hash;
}

function createKeyCount(client: number, pop: string, place: number, at: number): KeyCount {
  const blockedUntil = (getWindow(at) + 1) * WINDOW_MS;
  return {
    ...identify(client),
    pop,
    source: `${pop}-${client}`,
    window: getWindow(at),
    // The usage changes every second, so that all rows update and change their order.
    used: 5 + ((client * 7 + place + Math.floor(at / 1_000)) % 60),
    claimed: true,
    blockedUntil: isBlocked(client) ? blockedUntil : null,
    blockedSince: isBlocked(client) ? blockedUntil - WINDOW_MS + ((place * 37) % 160) : null,
  };
}
