/** What a user agent says of its client. Anybody can send any agent, so only an address verifies a crawler. */
import { isIn, isPrivate } from "../logs/address.ts";

const PROGRAM = /bot\b|crawl|spider|scan|scrap|headless|https?:\/\//i;
/** Apps on phones call for people, too. */
const BROWSER = /^(?:Mozilla\/\d\.\d \(|Opera\/|okhttp\/|Dalvik\/|Dart\/)|CFNetwork\//;

export const isBrowser = (agent: string | undefined): boolean =>
  agent !== undefined && BROWSER.test(agent) && !PROGRAM.test(agent);

const SEARCH_ENGINE =
  /Googlebot|bingbot|Applebot|msnbot|Slurp|YandexBot|Baiduspider|DuckDuckBot|Sogou|archive\.org_bot/i;

/** Networks of crawlers, as their owners publish them: Google in googlebot.json, Microsoft in bingbot.json. All of 17/8 is Apple's. */
const NETWORKS: ReadonlyMap<string, readonly Network[]> = new Map(
  Object.entries({
    googlebot: "66.249.64.0/19 2001:4860:4801::/48",
    applebot: "17.0.0.0/8",
    bingbot:
      "13.66.139.0/24 13.66.144.0/24 13.67.10.16/28 13.69.66.240/28 13.71.172.224/28 20.15.133.160/27 20.36.108.32/28 " +
      "20.43.120.16/28 20.74.197.0/28 20.79.107.240/28 20.125.163.80/28 40.77.139.0/25 40.77.167.0/24 40.77.177.0/24 " +
      "40.77.178.0/23 40.77.188.0/22 40.77.202.0/24 40.79.131.208/28 40.79.186.176/28 51.105.67.0/28 52.167.144.0/24 " +
      "52.231.148.0/28 65.55.210.0/24 139.217.52.0/28 157.55.39.0/24 191.233.204.224/28 199.30.24.0/23 207.46.13.0/24",
  }).map(([name, all]) => [name, all.split(" ").map((text) => ({ text, has: isIn(text) }))]),
);

interface Network {
  readonly text: string;
  readonly has: (address: string) => boolean;
}

/** A client that calls itself a search engine's crawler. */
export type Crawler = { readonly name: string } & (
  | { readonly proof: "verified"; readonly network: string }
  /** No networks are known for the name, or the log has no public addresses. */
  | { readonly proof: "unknown" }
  | { readonly proof: "elsewhere" }
);

export function crawlerOf(agent: string | undefined, address: string): Crawler | undefined {
  const name = SEARCH_ENGINE.exec(agent ?? "")?.[0];
  if (name === undefined) return undefined;
  const networks = NETWORKS.get(name.toLowerCase());
  if (networks === undefined || isPrivate(address)) return { name, proof: "unknown" };
  const network = networks.find(({ has }) => has(address))?.text;
  return network === undefined ? { name, proof: "elsewhere" } : { name, proof: "verified", network };
}
