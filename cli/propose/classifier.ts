/**
 * Tracks the clients in a log, and classifies them as legitimate clients, verified crawlers or suspects. For
 * legitimate clients, only the peak rates of each request group are kept. If there are too many clients to
 * track, the less active half is classified early, based on its requests so far.
 */
import { isCloudflare } from "../logs/address.ts";
import type { LogEntry } from "../logs/entry.ts";
import { ClientActivity } from "./client-activity.ts";
import type { RequestClassification, RequestGroup } from "./groups.ts";
import { NO_PEAKS, type Peaks, WINDOW_NAMES, type Window } from "./peak-rates.ts";
import type { SiteProfile } from "./site-profile.ts";
import { findSuspicionReasons, type SuspicionReason } from "./suspicion.ts";
import { type Crawler, identifyCrawler } from "./user-agents.ts";

/** About 40 MB of memory for typical clients. */
const TRACKED_CLIENTS_MAX = 40_000;
/** This many clients are tracked however few requests they send, to show how many clients use each group. */
const ALWAYS_TRACKED_CLIENTS = 2_000;
/** The number of suspects that are kept, starting with the busiest. */
const SUSPECTS_MAX = 2_000;

/** For a set of clients, the highest request count in each window, and the client that reached it. */
export class GroupPeaks {
  /** The number of clients that had at least one successful request. */
  clients = 0;
  readonly peaks: Record<Window, number> = { ...NO_PEAKS };
  readonly names: Partial<Record<Window, string>> = {};

  add({ name, served }: ClientActivity, peaks: Peaks): void {
    if (served > 0) this.clients += 1;
    for (const window of WINDOW_NAMES) {
      if (peaks[window] <= this.peaks[window]) continue;
      this.peaks[window] = peaks[window];
      this.names[window] = name;
    }
  }
}

export interface Suspect {
  readonly name: string;
  readonly requests: number;
  readonly reasons: readonly SuspicionReason[];
  readonly peaks: Partial<Record<RequestGroup, Peaks>>;
}

export interface CrawlerStats {
  readonly crawler: Crawler;
  requests: number;
  readonly busiest: Map<RequestGroup, GroupPeaks>;
}

export class ClientClassifier {
  readonly honest = new Map<RequestGroup, GroupPeaks>();
  /** Sorted by request count, highest first, once `end` has been called. */
  readonly suspects: Suspect[] = [];
  suspectCount = 0;
  /**
   * Crawlers that are not suspects, by name and network. Verified crawlers do not count as legitimate clients
   * (`honest`), because the rules allowlist them instead.
   */
  readonly crawlers = new Map<string, CrawlerStats>();
  /** The number of requests from Cloudflare's IP addresses, which hide the real clients. */
  hidden = 0;
  /** The highest request count of any client that was evicted before the end of the log. */
  cutAt = 0;
  readonly #clients = new Map<string, ClientActivity>();
  readonly #profile: SiteProfile;
  readonly #isNegligible: (key: string) => boolean;
  readonly #trackedMax: number;

  /** @param isNegligible whether a client is known to send too few requests to matter */
  constructor(
    profile: SiteProfile,
    isNegligible: (key: string) => boolean = () => false,
    trackedMax = TRACKED_CLIENTS_MAX,
  ) {
    this.#isNegligible = isNegligible;
    this.#profile = profile;
    this.#trackedMax = trackedMax;
  }

  /** @param name the client's display name, because its key may be a secret */
  add(
    key: string,
    name: string,
    entry: LogEntry,
    classification: RequestClassification,
    second: number,
  ): void {
    let client = this.#clients.get(key);
    if (client === undefined) {
      if (this.#clients.size >= ALWAYS_TRACKED_CLIENTS && this.#isNegligible(key)) return;
      if (this.#clients.size >= this.#trackedMax) this.#evictLeastActive();
      client = new ClientActivity(name, entry);
      this.#clients.set(key, client);
    }
    client.add(entry, classification, second);
  }

  end(): void {
    for (const client of this.#clients.values()) this.#classify(client);
    this.#clients.clear();
    this.#trimSuspects();
  }

  #evictLeastActive(): void {
    let toEvict = this.#trackedMax >> 1;
    const median = Uint32Array.from(this.#clients.values(), ({ requests }) => requests).sort()[
      toEvict
    ] as number;
    for (const [key, client] of this.#clients) {
      if (toEvict === 0) break;
      if (client.requests > median) continue;
      toEvict -= 1;
      this.cutAt = Math.max(this.cutAt, client.requests);
      this.#clients.delete(key);
      this.#classify(client);
    }
    this.#trimSuspects();
  }

  #trimSuspects(): void {
    this.suspects.sort((a, b) => b.requests - a.requests).splice(SUSPECTS_MAX);
  }

  #classify(client: ClientActivity): void {
    const { name, requests, agent, address } = client;
    if (isCloudflare(address)) this.hidden += requests;
    const crawler = identifyCrawler(agent, address);
    const reasons = findSuspicionReasons(client, this.#profile, crawler);
    if (reasons.length > 0) {
      const peaks = Object.fromEntries(client.groups.map((group) => [group, client.getPeaks(group)]));
      this.suspects.push({ name, requests, reasons, peaks });
      this.suspectCount += 1;
      return;
    }
    if (crawler?.proof !== "verified") recordPeaks(this.honest, client);
    if (crawler === undefined || crawler.proof === "elsewhere") return;
    const key = `${crawler.name.toLowerCase()} ${crawler.proof === "verified" ? crawler.network : ""}`;
    const stats = this.crawlers.get(key) ?? { crawler, requests: 0, busiest: new Map() };
    this.crawlers.set(key, stats);
    stats.requests += requests;
    recordPeaks(stats.busiest, client);
  }
}

function recordPeaks(peaksByGroup: Map<RequestGroup, GroupPeaks>, client: ClientActivity): void {
  for (const group of client.groups) {
    const groupPeaks = peaksByGroup.get(group) ?? new GroupPeaks();
    peaksByGroup.set(group, groupPeaks);
    groupPeaks.add(client, client.getPeaks(group));
  }
}
