/**
 * Proposes rules for a log in two passes:
 *
 *    1. in any order:  SiteProfiler (logins, forms, APIs, assets) ──▶ request groups
 *    2. in time order: ClientClassifier (distributions of peak rates, suspects) ──▶ chooseRules ──▶ Proposal
 */

import { countClients, roundLimit } from "../../../shared/proposals/distribution.ts";
import { formatNumber } from "../../terminal/columns.ts";
import type { LogEntry } from "../logs/entry.ts";
import { toClientKey } from "../logs/fields/address.ts";
import type { LogSummary } from "../logs/summary.ts";
import type { TopCounter } from "../replay/collections/top-counter.ts";
import { buildRuleConfig, chooseRules, type Evidence, type RuleChoice } from "./choose.ts";
import { ClientClassifier } from "./classifier.ts";
import { formatRulesSnippet, type RulesDestination } from "./destination.ts";
import {
  buildGroupMatches,
  createRequestClassifier,
  GROUP_DEFINITIONS,
  hashString,
  type RequestGroup,
} from "./groups.ts";
import { WINDOWS } from "./peak-rates.ts";
import {
  type CrawlerSummary,
  type Proposal,
  type ProposedRule,
  SAMPLED,
  SAMPLED_ADVICE,
} from "./proposal.ts";
import { getKeyPart, type SiteProfile, type SiteProfiler } from "./site-profile.ts";

/** A shorter log may miss the site's peak hours. */
const SPAN_MIN_HOURS = 12;
/** Most clients in a large log send no more requests than this. They cannot exceed any proposed limit. */
const MINOR_CLIENT_REQUESTS_MAX = 5;
/** Only a sample of about this many of those clients is tracked. */
const MINOR_CLIENTS_SAMPLE = 2_000;
const SUSPECTS_LISTED_MAX = 10;
const OUTLIERS_LISTED_MAX = 5;
/** A sliding window counts a request for slightly longer than its length. */
const OUTLIER_HEADROOM = 1.1;
const FILE_GROUPS: readonly RequestGroup[] = ["files", "missing-scripts"];

export class Proposer {
  readonly #profiler: SiteProfiler;
  readonly #profile: SiteProfile;
  readonly #classify: ReturnType<typeof createRequestClassifier>;
  readonly #byAddress: ClientClassifier;
  readonly #byKey: ClientClassifier | undefined;
  #start: number | undefined;
  #second = 0;
  #requests = 0;

  /** @param requests the number of requests from each IP address in the whole log */
  constructor(profiler: SiteProfiler, requests: TopCounter) {
    const { site } = profiler;
    this.#profiler = profiler;
    this.#profile = site;
    this.#classify = createRequestClassifier(site);
    // A truncated ranking may have lost requests, so it cannot show that a client is a minor one.
    this.#byAddress = new ClientClassifier(site, requests.isCut ? undefined : createClientSampler(requests));
    this.#byKey = site.apiKey === undefined ? undefined : new ClientClassifier(site);
  }

  /** Adds a request. Calls must be in chronological order. */
  add(entry: LogEntry): void {
    const { at, client } = entry;
    this.#start ??= Math.floor(at / 1_000);
    this.#second = Math.max(this.#second, Math.floor(at / 1_000) - this.#start);
    if (this.#profiler.isExempt(entry)) {
      return;
    }

    this.#requests += 1;
    const classification = this.#classify(entry);
    const address = toClientKey(client);
    this.#byAddress.add(address, address, entry, classification, this.#second);
    if (this.#profile.apiKey === undefined || !classification.groups.some(({ group }) => group === "api")) {
      return;
    }
    // A request without an API key is counted by its IP address, as the rule would count it.
    const key = getKeyPart(entry, this.#profile.apiKey);
    const name = key === undefined ? address : `an API key used by ${address}`;
    this.#byKey?.add(key === undefined ? address : `key ${key}`, name, entry, classification, this.#second);
  }

  /** Builds the proposal. Call this after the last request has been added. */
  buildProposal(destination: RulesDestination, { files }: LogSummary): Proposal {
    if (files.some(({ sampleInterval }) => sampleInterval !== undefined)) {
      const empty = { rules: [], suspects: [], suspectCount: 0, crawlers: [], text: "" };
      return {
        ...empty,
        isSampled: true,
        notes: [`None, because ${SAMPLED}. ${SAMPLED_ADVICE}`],
        file: destination.file,
      };
    }

    const [byAddress, byKey] = [this.#byAddress, this.#byKey];
    byAddress.end();
    byKey?.end();
    const site = { ...this.#profile, endpoints: byAddress.getConfirmedEndpoints() };
    const matches = new Map(
      [...buildGroupMatches(site)].filter(
        ([group]) => !(destination.servesFiles && FILE_GROUPS.includes(group)),
      ),
    );
    const evidence = {
      site,
      matches,
      byAddress,
      byKey,
      spanSeconds: this.#second,
      doubts: this.#getCaveats(files.some(({ masked }) => masked)),
    };
    const choices = chooseRules(evidence);
    const rules = choices.map((choice) => toProposedRule(choice, evidence));
    return {
      rules,
      suspects: byAddress.suspects.slice(0, SUSPECTS_LISTED_MAX).map((suspect) => ({
        client: suspect.name,
        requests: suspect.requests,
        reasons: suspect.reasons,
        deniedBy: choices.filter(({ stops }) => stops.includes(suspect)).map(({ name }) => name),
      })),
      suspectCount: byAddress.suspectCount,
      crawlers: summarizeCrawlers(byAddress),
      notes: [
        destination.servesFiles &&
          "Static files get no rule, because Cloudflare serves them before the Worker runs.",
        byAddress.cutAt > 0 &&
          `The log has too many clients to track. Some with up to ${formatNumber(byAddress.cutAt)} requests were counted as new clients when they returned.`,
      ].filter((note) => note !== false),
      text: formatRulesSnippet(
        destination,
        rules.map(({ rule }) => rule),
      ),
      file: destination.file,
      ...(destination.format !== "toml" &&
        destination.at.length > 1 && { under: destination.at.slice(0, -1).join(".") }),
    };
  }

  #getCaveats(isMasked: boolean): readonly string[] {
    return [
      this.#second < SPAN_MIN_HOURS * 3_600 && `the log covers less than ${SPAN_MIN_HOURS} hours`,
      !this.#profile.hasStatus && "the log has no status codes",
      isMasked && "the log's IP addresses are masked",
      !this.#profile.hasAgents && "the log has no user agents",
      this.#byAddress.hidden > this.#requests / 2 &&
        "the log has Cloudflare's IP addresses instead of the clients'",
    ].filter((caveat) => caveat !== false);
  }
}

/**
 * Returns a function that gives each client its weight in a sample. Every busy client is in the sample. Of
 * the minor clients, one in n is, with the weight n.
 */
function createClientSampler(requests: TopCounter): (key: string) => number {
  const busy = new Set<string>();
  const networks = new Map<string, number>();
  for (const [address, addressRequests] of requests) {
    const client = toClientKey(address);
    const total =
      client === address ? addressRequests : addressRequests + (networks.get(client) ?? requests.get(client));
    if (client !== address) {
      networks.set(client, total);
    }
    if (total > MINOR_CLIENT_REQUESTS_MAX) {
      busy.add(client);
    }
  }
  const weight = Math.ceil((requests.size - busy.size) / MINOR_CLIENTS_SAMPLE);
  if (weight <= 1) {
    return () => 1;
  }
  return (key) => (busy.has(key) ? 1 : (hashString(key) >>> 8) % weight === 0 ? weight : 0);
}

function toProposedRule(choice: RuleChoice, evidence: Evidence): ProposedRule {
  const { name, group, window, limit, census, stops, basis, outliers, doubts } = choice;
  const allowed = census.legitimate.getBuckets(group, window).find(({ peak }) => peak <= limit);
  const busiest = allowed?.examples[0]?.name;
  return {
    name,
    limit,
    doubts,
    ...(basis !== undefined && { basis }),
    what: `${GROUP_DEFINITIONS[group].what}, per ${census === evidence.byKey ? "API key" : "IP address"}`,
    windowMs: 1_000 * WINDOWS[window],
    honest: allowed?.peak ?? 0,
    ...(busiest !== undefined && { busiest }),
    outliers: outliers
      .flatMap(({ peak, examples }) =>
        examples.map(({ name: client, requests, behavior }) => ({
          client,
          requests,
          peak,
          evidence: behavior,
          limitToAllow: roundLimit(OUTLIER_HEADROOM * peak),
        })),
      )
      .slice(0, OUTLIERS_LISTED_MAX),
    outlierCount: countClients(outliers),
    suspects: stops.map(({ peaks }) => peaks[group]?.[window] ?? 0),
    rule: buildRuleConfig(choice, evidence),
  };
}

/**
 * Returns one summary per crawler name, and a second one if the name also occurred in requests that could not
 * be verified.
 */
function summarizeCrawlers({ crawlers }: ClientClassifier): readonly CrawlerSummary[] {
  const summaries = new Map<string, CrawlerSummary>();
  for (const { crawler, requests } of crawlers.values()) {
    const key = `${crawler.name.toLowerCase()} ${crawler.proof}`;
    const summary = summaries.get(key) ?? { name: crawler.name, requests: 0, networks: [] };
    const networks = crawler.proof === "verified" ? [...summary.networks, crawler.network] : [];
    summaries.set(key, { ...summary, requests: summary.requests + requests, networks });
  }
  return [...summaries.values()].sort((a, b) => b.requests - a.requests);
}
