/**
 * Proposes rules for a log in two passes:
 *
 *    1. in any order:  SiteProfiler (logins, forms, APIs, assets) ──▶ request groups
 *    2. in time order: ClientClassifier (peak rates per group, suspects) ──▶ chooseRules ──▶ Proposal
 */

import { toClientKey } from "../logs/address.ts";
import type { LogEntry } from "../logs/entry.ts";
import type { TopCounter } from "../replay/top-counter.ts";
import { formatNumber } from "../terminal/columns.ts";
import { buildRuleConfig, chooseRules, type Evidence, type RuleChoice } from "./choose.ts";
import { ClientClassifier } from "./classifier.ts";
import { formatRulesSnippet, type RulesDestination } from "./destination.ts";
import { buildGroupMatches, createRequestClassifier, GROUP_DEFINITIONS } from "./groups.ts";
import { WINDOWS } from "./peak-rates.ts";
import type { CrawlerSummary, Proposal, ProposedRule } from "./proposal.ts";
import { getKeyPart, type SiteProfile, type SiteProfiler } from "./site-profile.ts";

/** A shorter log may miss the site's peak hours. */
const SPAN_MIN_HOURS = 12;
/**
 * Half of the lowest limit that is ever proposed. Most clients in a large log send no more requests than
 * this.
 */
const NEGLIGIBLE_REQUESTS_MAX = 5;
const SUSPECTS_LISTED_MAX = 10;

export class Proposer {
  readonly #profile: SiteProfile;
  readonly #matches: Evidence["matches"];
  readonly #classify: ReturnType<typeof createRequestClassifier>;
  readonly #byAddress: ClientClassifier;
  readonly #byKey: ClientClassifier | undefined;
  #start: number | undefined;
  #second = 0;
  #requests = 0;

  /** @param requests the number of requests from each IP address in the whole log */
  constructor({ site }: SiteProfiler, requests: TopCounter) {
    this.#profile = site;
    this.#matches = buildGroupMatches(site);
    this.#classify = createRequestClassifier(this.#matches);
    // A truncated ranking may have lost requests, so it cannot show that a client is negligible.
    const busy = requests.isCut ? undefined : findBusyClients(requests);
    this.#byAddress = new ClientClassifier(site, (key) => busy?.has(key) === false);
    this.#byKey = site.apiKey === undefined ? undefined : new ClientClassifier(site);
  }

  /** Adds a request. Calls must be in chronological order. */
  add(entry: LogEntry): void {
    const { at, client } = entry;
    this.#start ??= Math.floor(at / 1_000);
    this.#second = Math.max(this.#second, Math.floor(at / 1_000) - this.#start);
    this.#requests += 1;
    const classification = this.#classify(entry);
    const address = toClientKey(client);
    this.#byAddress.add(address, address, entry, classification, this.#second);
    if (this.#profile.apiKey === undefined || !classification.groups.some(({ group }) => group === "api"))
      return;
    // A request without an API key is counted by its IP address, as the rule would count it.
    const key = getKeyPart(entry, this.#profile.apiKey);
    const name = key === undefined ? address : `a key of ${address}`;
    this.#byKey?.add(key === undefined ? address : `key ${key}`, name, entry, classification, this.#second);
  }

  /** Builds the proposal. Call this after the last request has been added. */
  buildProposal(destination: RulesDestination): Proposal {
    const [byAddress, byKey] = [this.#byAddress, this.#byKey];
    byAddress.end();
    byKey?.end();
    const matches = new Map(
      [...this.#matches].filter(([group]) => group !== "files" || !destination.servesFiles),
    );
    const evidence = {
      site: this.#profile,
      matches,
      byAddress,
      byKey,
      spanSeconds: this.#second,
      doubts: this.#getCaveats(),
    };
    const choices = chooseRules(evidence);
    const rules = choices.map((choice) => toProposedRule(choice, evidence));
    return {
      rules,
      suspects: byAddress.suspects.slice(0, SUSPECTS_LISTED_MAX).map((suspect) => ({
        ...{ client: suspect.name, requests: suspect.requests, reasons: suspect.reasons },
        deniedBy: choices.filter(({ stops }) => stops.includes(suspect)).map(({ name }) => name),
      })),
      suspectCount: byAddress.suspectCount,
      crawlers: summarizeCrawlers(byAddress),
      notes: [
        matches.size < this.#matches.size &&
          "files get no rule, as the project's static files answer before its Worker",
        byAddress.cutAt > 0 &&
          `there were too many clients to follow all: some with up to ${formatNumber(byAddress.cutAt)} requests were counted anew when they came back`,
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

  #getCaveats(): readonly string[] {
    return [
      this.#second < SPAN_MIN_HOURS * 3_600 && `the log covers less than ${SPAN_MIN_HOURS} hours`,
      !this.#profile.hasStatus && "the log does not have the answers' status",
      !this.#profile.hasAgents && "the log has no user agents",
      this.#byAddress.hidden > this.#requests / 2 &&
        "the log has Cloudflare's addresses in place of the clients'",
    ].filter((caveat) => caveat !== false);
  }
}

/** Returns the IPv4 addresses and IPv6 networks that send too many requests to be ignored. */
function findBusyClients(requests: TopCounter): ReadonlySet<string> {
  const busy = new Set<string>();
  const networks = new Map<string, number>();
  for (const [address, addressRequests] of requests) {
    const client = toClientKey(address);
    const total =
      client === address ? addressRequests : addressRequests + (networks.get(client) ?? requests.get(client));
    if (client !== address) networks.set(client, total);
    if (total > NEGLIGIBLE_REQUESTS_MAX) busy.add(client);
  }
  return busy;
}

function toProposedRule(choice: RuleChoice, evidence: Evidence): ProposedRule {
  const { name, group, window, limit, census, stops, doubts } = choice;
  const legitimate = census.honest.get(group);
  const busiest = legitimate?.names[window];
  return {
    ...{ name, limit, doubts },
    what: `${GROUP_DEFINITIONS[group].what}, for each ${census === evidence.byKey ? "key" : "address"}`,
    windowMs: 1_000 * WINDOWS[window],
    honest: legitimate?.peaks[window] ?? 0,
    ...(busiest !== undefined && { busiest }),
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
