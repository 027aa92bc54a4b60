/**
 * Follows clients through a log, and sorts them into honest ones, verified crawlers and suspects. Of honest clients only the
 * busiest of each group is kept. When there are too many clients to follow, the quieter half is judged by what it did so far.
 */
import { isCloudflare } from "../logs/address.ts";
import type { LogEntry } from "../logs/entry.ts";
import { type Crawler, crawlerOf } from "./agents.ts";
import type { Group, Sorted } from "./groups.ts";
import { NO_PEAKS, type Peaks, WINDOW_NAMES, type Window } from "./pace.ts";
import type { Site } from "./survey.ts";
import { type Reason, reasonsAgainst } from "./suspicion.ts";
import { Visitor } from "./visitor.ts";

/** Some 40 MB of ordinary clients. */
const FOLLOWED_MAX = 40_000;
/** So many clients are followed however little they send, to tell how many use each group. */
const WITNESSES = 2_000;
/** The busiest suspects that are kept. */
const SUSPECTS_MAX = 2_000;

/** The most that any of some clients sent in each window, and who did. */
export class Busiest {
  /** Those that the site served. */
  clients = 0;
  readonly peaks: Record<Window, number> = { ...NO_PEAKS };
  readonly names: Partial<Record<Window, string>> = {};

  add({ name, served }: Visitor, peaks: Peaks): void {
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
  readonly reasons: readonly Reason[];
  readonly peaks: Partial<Record<Group, Peaks>>;
}

export interface SeenCrawler {
  readonly crawler: Crawler;
  requests: number;
  readonly busiest: Map<Group, Busiest>;
}

export class Census {
  readonly honest = new Map<Group, Busiest>();
  /** The busiest first, once the census has ended. */
  readonly suspects: Suspect[] = [];
  suspectCount = 0;
  /** Those that are no suspects, by name and network. Verified ones do not count as honest: rules let them pass. */
  readonly crawlers = new Map<string, SeenCrawler>();
  /** Requests from Cloudflare's own addresses, which hide the clients. */
  hidden = 0;
  /** The most requests of a client that was judged before the log's end. */
  cutAt = 0;
  readonly #visitors = new Map<string, Visitor>();
  readonly #site: Site;
  readonly #isSlight: (key: string) => boolean;
  readonly #followedMax: number;

  /** @param isSlight whether a client is known to send too little to matter */
  constructor(site: Site, isSlight: (key: string) => boolean = () => false, followedMax = FOLLOWED_MAX) {
    this.#isSlight = isSlight;
    this.#site = site;
    this.#followedMax = followedMax;
  }

  /** @param name how the client is shown, as its key may be a secret */
  add(key: string, name: string, entry: LogEntry, sorted: Sorted, second: number): void {
    let visitor = this.#visitors.get(key);
    if (visitor === undefined) {
      if (this.#visitors.size >= WITNESSES && this.#isSlight(key)) return;
      if (this.#visitors.size >= this.#followedMax) this.#makeRoom();
      visitor = new Visitor(name, entry);
      this.#visitors.set(key, visitor);
    }
    visitor.add(entry, sorted, second);
  }

  end(): void {
    for (const visitor of this.#visitors.values()) this.#judge(visitor);
    this.#visitors.clear();
    this.#keepBusiest();
  }

  #makeRoom(): void {
    let left = this.#followedMax >> 1;
    const median = Uint32Array.from(this.#visitors.values(), ({ requests }) => requests).sort()[
      left
    ] as number;
    for (const [key, visitor] of this.#visitors) {
      if (left === 0) break;
      if (visitor.requests > median) continue;
      left -= 1;
      this.cutAt = Math.max(this.cutAt, visitor.requests);
      this.#visitors.delete(key);
      this.#judge(visitor);
    }
    this.#keepBusiest();
  }

  #keepBusiest(): void {
    this.suspects.sort((a, b) => b.requests - a.requests).splice(SUSPECTS_MAX);
  }

  #judge(visitor: Visitor): void {
    const { name, requests, agent, address } = visitor;
    if (isCloudflare(address)) this.hidden += requests;
    const crawler = crawlerOf(agent, address);
    const reasons = reasonsAgainst(visitor, this.#site, crawler);
    if (reasons.length > 0) {
      const peaks = Object.fromEntries(visitor.groups.map((group) => [group, visitor.peaksOf(group)]));
      this.suspects.push({ name, requests, reasons, peaks });
      this.suspectCount += 1;
      return;
    }
    if (crawler?.proof !== "verified") note(this.honest, visitor);
    if (crawler === undefined || crawler.proof === "elsewhere") return;
    const key = `${crawler.name.toLowerCase()} ${crawler.proof === "verified" ? crawler.network : ""}`;
    const seen = this.crawlers.get(key) ?? { crawler, requests: 0, busiest: new Map() };
    this.crawlers.set(key, seen);
    seen.requests += requests;
    note(seen.busiest, visitor);
  }
}

function note(all: Map<Group, Busiest>, visitor: Visitor): void {
  for (const group of visitor.groups) {
    const busiest = all.get(group) ?? new Busiest();
    all.set(group, busiest);
    busiest.add(visitor, visitor.peaksOf(group));
  }
}
