/**
 * Proposes rules for a log, which it sees twice:
 *
 *    in any order ──▶ Survey: what the site has ──▶ groups of requests
 *    in the order of time ──▶ Census: how fast each client used each group, and who is no person ──▶ choose ──▶ Proposal
 */
import { number } from "../cli/columns.ts";
import { networkOf } from "../logs/address.ts";
import type { LogEntry } from "../logs/entry.ts";
import type { Ranked } from "../replay/ranked.ts";
import { Census } from "./census.ts";
import { type Choice, choose, type Evidence, tableOf } from "./choose.ts";
import { KINDS, matchesOf, sorter } from "./groups.ts";
import { type Home, textFor } from "./home.ts";
import { WINDOWS } from "./pace.ts";
import type { NamedCrawler, Proposal, ProposedRule } from "./proposal.ts";
import { keyOf, type Site, type Survey } from "./survey.ts";

/** A shorter log may lack the hours in which the site is busiest. */
const SPAN_MIN_HOURS = 12;
/** Half of the lowest limit that is ever proposed. Most clients of a large log send no more. */
const SLIGHT_MAX = 5;
const SUSPECTS_SHOWN = 10;

export class Proposer {
  readonly #site: Site;
  readonly #matches: Evidence["matches"];
  readonly #sort: ReturnType<typeof sorter>;
  readonly #byAddress: Census;
  readonly #byKey: Census | undefined;
  #start: number | undefined;
  #second = 0;
  #requests = 0;

  /** @param requests of each address in the whole log */
  constructor({ site }: Survey, requests: Ranked) {
    this.#site = site;
    this.#matches = matchesOf(site);
    this.#sort = sorter(this.#matches);
    // A cut list may have forgotten requests.
    const busy = requests.isCut ? undefined : busyClients(requests);
    this.#byAddress = new Census(site, (key) => busy?.has(key) === false);
    this.#byKey = site.apiKey === undefined ? undefined : new Census(site);
  }

  /** Takes the requests in the order of time. */
  add(entry: LogEntry): void {
    const { at, client } = entry;
    this.#start ??= Math.floor(at / 1_000);
    this.#second = Math.max(this.#second, Math.floor(at / 1_000) - this.#start);
    this.#requests += 1;
    const sorted = this.#sort(entry);
    const address = networkOf(client);
    this.#byAddress.add(address, address, entry, sorted, this.#second);
    if (this.#site.apiKey === undefined || !sorted.groups.some(({ group }) => group === "api")) return;
    // A call without a key counts by its address, as under the rule.
    const key = keyOf(entry, this.#site.apiKey);
    const name = key === undefined ? address : `a key of ${address}`;
    this.#byKey?.add(key === undefined ? address : `key ${key}`, name, entry, sorted, this.#second);
  }

  /** Ends the log. */
  proposal(home: Home): Proposal {
    const [byAddress, byKey] = [this.#byAddress, this.#byKey];
    byAddress.end();
    byKey?.end();
    const matches = new Map([...this.#matches].filter(([group]) => group !== "files" || !home.servesFiles));
    const evidence = {
      site: this.#site,
      matches,
      byAddress,
      byKey,
      spanSeconds: this.#second,
      doubts: this.#doubts(),
    };
    const choices = choose(evidence);
    const rules = choices.map((choice) => proposed(choice, evidence));
    return {
      rules,
      suspects: byAddress.suspects.slice(0, SUSPECTS_SHOWN).map((suspect) => ({
        ...{ client: suspect.name, requests: suspect.requests, reasons: suspect.reasons },
        deniedBy: choices.filter(({ stops }) => stops.includes(suspect)).map(({ name }) => name),
      })),
      suspectCount: byAddress.suspectCount,
      crawlers: crawlersOf(byAddress),
      notes: [
        matches.size < this.#matches.size &&
          "files get no rule, as the project's static files answer before its Worker",
        byAddress.cutAt > 0 &&
          `there were too many clients to follow all: some with up to ${number(byAddress.cutAt)} requests were counted anew when they came back`,
      ].filter((note) => note !== false),
      text: textFor(
        home,
        rules.map(({ rule }) => rule),
      ),
      file: home.file,
      ...(home.format !== "toml" && home.at.length > 1 && { under: home.at.slice(0, -1).join(".") }),
    };
  }

  #doubts(): readonly string[] {
    return [
      this.#second < SPAN_MIN_HOURS * 3_600 && `the log covers less than ${SPAN_MIN_HOURS} hours`,
      !this.#site.hasStatus && "the log does not have the answers' status",
      !this.#site.hasAgents && "the log has no user agents",
      this.#byAddress.hidden > this.#requests / 2 &&
        "the log has Cloudflare's addresses in place of the clients'",
    ].filter((doubt) => doubt !== false);
  }
}

/** The IPv4 addresses and IPv6 networks that send too much to be left out. */
function busyClients(requests: Ranked): ReadonlySet<string> {
  const busy = new Set<string>();
  const networks = new Map<string, number>();
  for (const [address, own] of requests) {
    const client = networkOf(address);
    const all = client === address ? own : own + (networks.get(client) ?? requests.of(client));
    if (client !== address) networks.set(client, all);
    if (all > SLIGHT_MAX) busy.add(client);
  }
  return busy;
}

function proposed(choice: Choice, evidence: Evidence): ProposedRule {
  const { name, group, window, limit, census, stops, doubts } = choice;
  const honest = census.honest.get(group);
  const busiest = honest?.names[window];
  return {
    ...{ name, limit, doubts },
    what: `${KINDS[group].what}, for each ${census === evidence.byKey ? "key" : "address"}`,
    windowMs: 1_000 * WINDOWS[window],
    honest: honest?.peaks[window] ?? 0,
    ...(busiest !== undefined && { busiest }),
    suspects: stops.map(({ peaks }) => peaks[group]?.[window] ?? 0),
    rule: tableOf(choice, evidence),
  };
}

/** One for each name, and another if the name was also used where it could not be verified. */
function crawlersOf({ crawlers }: Census): readonly NamedCrawler[] {
  const named = new Map<string, NamedCrawler>();
  for (const { crawler, requests } of crawlers.values()) {
    const key = `${crawler.name.toLowerCase()} ${crawler.proof}`;
    const known = named.get(key) ?? { name: crawler.name, requests: 0, networks: [] };
    const networks = crawler.proof === "verified" ? [...known.networks, crawler.network] : [];
    named.set(key, { ...known, requests: known.requests + requests, networks });
  }
  return [...named.values()].sort((a, b) => b.requests - a.requests);
}
