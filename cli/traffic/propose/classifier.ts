/**
 * Tracks the clients in a log, and classifies them as legitimate clients, verified crawlers or suspects. For
 * legitimate clients, only the distribution of peak rates in each request group is kept. If there are too many
 * clients to track, the less active half is classified early, based on its requests so far.
 */

import { type PeakBucket, PeakDistribution } from "../../../shared/proposals/distribution.ts";
import type { LogEntry } from "../logs/entry.ts";
import { isCloudflare } from "../logs/fields/address.ts";
import { ClientActivity } from "./client-activity.ts";
import type { RequestClassification, RequestGroup } from "./groups.ts";
import { type Peaks, WINDOW_NAMES, type Window } from "./peak-rates.ts";
import type { SiteEndpoint, SiteProfile } from "./site-profile.ts";
import {
  behavesLikeBrowser,
  describeBehavior,
  findSuspicionReasons,
  loadsAssets,
  mayBeLoginBot,
  type SuspicionReason,
} from "./suspicion.ts";
import { type Crawler, identifyCrawler } from "./user-agents.ts";

/** About 40 MB of memory for typical clients. */
const TRACKED_CLIENTS_MAX = 40_000;
/** The number of suspects that are kept, starting with the busiest. */
const SUSPECTS_MAX = 2_000;

/** Programs with fewer requests are left out of the distribution. On a small site, they outnumber its users. */
const PROGRAM_REQUESTS_MIN = 3;
/** A program with this many successful API requests is a user of the site, and not a probe. */
const API_USER_CALLS_MIN = 5;
/** A client with this many attempts shows that a login endpoint is worth attacking. */
const ATTACK_LOGINS_MIN = 10;

export interface LegitimateClient {
  readonly name: string;
  readonly requests: number;
  readonly behavior: string;
}

/** The peak rates of a set of clients, by request group and window. */
export class Population {
  size = 0;
  readonly #groups = new Map<RequestGroup, Record<Window, PeakDistribution<LegitimateClient>>>();

  add(client: ClientActivity): void {
    const { name, requests, weight } = client;
    this.size += weight;
    const describe = (): LegitimateClient => ({ name, requests, behavior: describeBehavior(client) });
    for (const group of client.groups) {
      const distributions = this.#groups.getOrInsertComputed(group, () => createDistributions());
      const peaks = client.getPeaks(group);
      for (const window of WINDOW_NAMES) {
        distributions[window].add(peaks[window], weight, describe);
      }
    }
  }

  /** Returns the clients by their peak, highest first. */
  getBuckets(group: RequestGroup, window: Window): readonly PeakBucket<LegitimateClient>[] {
    return this.#groups.get(group)?.[window].buckets ?? [];
  }
}

const createDistributions = (): Record<Window, PeakDistribution<LegitimateClient>> =>
  Object.fromEntries(WINDOW_NAMES.map((window) => [window, new PeakDistribution()])) as ReturnType<
    typeof createDistributions
  >;

export interface Suspect {
  readonly name: string;
  readonly requests: number;
  readonly reasons: readonly SuspicionReason[];
  readonly peaks: Partial<Record<RequestGroup, Peaks>>;
}

export interface CrawlerStats {
  readonly crawler: Crawler;
  requests: number;
  readonly addresses: Population;
}

export class ClientClassifier {
  readonly legitimate = new Population();
  /** The groups in which any legitimate client sent a request. */
  readonly usedGroups = new Set<RequestGroup>();
  /** Sorted by request count, highest first, once `end` has been called. */
  readonly suspects: Suspect[] = [];
  suspectCount = 0;
  /**
   * Crawlers that are not suspects, by name and network. Verified crawlers do not count as legitimate clients
   * here, because the rules allowlist them instead.
   */
  readonly crawlers = new Map<string, CrawlerStats>();
  /** The number of requests from Cloudflare's IP addresses, which hide the real clients. */
  hidden = 0;
  /** The highest request count of any client that was evicted before the end of the log. */
  cutAt = 0;
  readonly #clients = new Map<string, ClientActivity>();
  readonly #profile: SiteProfile;
  readonly #getWeight: (key: string) => number;
  /** One bit for each of the profile's endpoints that a legitimate client used, or that was attacked. */
  #usedEndpoints = 0;
  #attackedEndpoints = 0;
  /** The same for any legitimate client, even one with a single request. */
  #visitedEndpoints = 0;
  readonly #trackedMax: number;

  /** @param getWeight how many clients a client stands for in a sample, or 0 if it is not sampled */
  constructor(
    profile: SiteProfile,
    getWeight: (key: string) => number = () => 1,
    trackedMax = TRACKED_CLIENTS_MAX,
  ) {
    this.#getWeight = getWeight;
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
      const weight = this.#getWeight(key);
      if (weight === 0) {
        return;
      }
      if (this.#clients.size >= this.#trackedMax) {
        this.#evictLeastActive();
      }
      client = new ClientActivity(name, entry, weight);
      this.#clients.set(key, client);
    }
    client.add(entry, classification, second);
  }

  end(): void {
    for (const client of this.#clients.values()) {
      this.#classify(client);
    }
    this.#clients.clear();
    this.#trimSuspects();
  }

  /** Returns the profile's endpoints, without those that only probes requested. */
  getConfirmedEndpoints(): readonly SiteEndpoint[] {
    return this.#profile.endpoints.filter(({ kind, isMajor }, index) => {
      const confirmed = this.#usedEndpoints | (kind === "api" ? 0 : this.#attackedEndpoints);
      return (confirmed & (1 << index)) !== 0 || (isMajor && (this.#visitedEndpoints & (1 << index)) !== 0);
    });
  }

  #evictLeastActive(): void {
    let toEvict = this.#trackedMax >> 1;
    const median = Uint32Array.from(this.#clients.values(), ({ requests }) => requests).sort()[
      toEvict
    ] as number;
    for (const [key, client] of this.#clients) {
      if (toEvict === 0) {
        break;
      }
      if (client.requests > median) {
        continue;
      }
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
    if (isCloudflare(address)) {
      this.hidden += client.weight * requests;
    }
    if (client.logins >= ATTACK_LOGINS_MIN) {
      this.#attackedEndpoints |= client.endpoints;
    }
    const crawler = identifyCrawler(agent, address);
    const reasons = findSuspicionReasons(client, this.#profile, crawler);
    if (reasons.length > 0) {
      const peaks = Object.fromEntries(client.groups.map((group) => [group, client.getPeaks(group)]));
      this.suspects.push({ name, requests, reasons, peaks });
      this.suspectCount += 1;
      return;
    }
    if (crawler?.proof !== "verified") {
      this.#addLegitimate(client, crawler);
    }
    if (crawler === undefined || crawler.proof === "elsewhere") {
      return;
    }
    const key = `${crawler.name.toLowerCase()} ${crawler.proof === "verified" ? crawler.network : ""}`;
    const stats = this.crawlers.getOrInsertComputed(key, () => ({
      crawler,
      requests: 0,
      addresses: new Population(),
    }));
    stats.requests += client.weight * requests;
    stats.addresses.add(client);
  }

  #addLegitimate(client: ClientActivity, crawler: Crawler | undefined): void {
    // A client that only failed, or that probed, says nothing about what the site's users need.
    if (client.served === 0 || (client.probes > 0 && !loadsAssets(client))) {
      return;
    }
    const isBrowserLike = crawler === undefined && behavesLikeBrowser(client, this.#profile);
    const isUser = isBrowserLike || client.requests >= PROGRAM_REQUESTS_MIN;
    if (isUser && !mayBeLoginBot(client, this.#profile)) {
      this.legitimate.add(client);
    }
    for (const group of client.groups) {
      this.usedGroups.add(group);
    }
    this.#visitedEndpoints |= client.endpoints;
    if ((isBrowserLike && client.served > 1) || client.servedCalls >= API_USER_CALLS_MIN) {
      this.#usedEndpoints |= client.endpoints;
    }
  }
}
