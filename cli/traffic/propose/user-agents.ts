/**
 * Classifies user agents. Any client can send any user agent, so only its IP address can verify a crawler.
 */
import { createNetworkMatcher, isPrivate } from "../logs/fields/address.ts";

const BOT = /bot\b|crawl|spider|scan|scrap|headless|https?:\/\//i;
/** Includes the HTTP libraries of mobile apps, which also act for people. */
const BROWSER = /^(?:Mozilla\/\d\.\d \(|Opera\/|okhttp\/|Dalvik\/|Dart\/)|CFNetwork\//;

export const isBrowser = (agent: string | undefined): boolean =>
  agent !== undefined && BROWSER.test(agent) && !BOT.test(agent);

const SEARCH_ENGINE =
  /Googlebot|bingbot|Applebot|msnbot|Slurp|YandexBot|Baiduspider|DuckDuckBot|Sogou|archive\.org_bot/i;

/**
 * The networks of crawlers, as their operators publish them: Google in googlebot.json and Microsoft in
 * bingbot.json. Apple owns all of 17.0.0.0/8.
 */
const CRAWLER_NETWORKS: ReadonlyMap<string, readonly Network[]> = new Map(
  Object.entries({
    googlebot: "66.249.64.0/19 2001:4860:4801::/48",
    applebot: "17.0.0.0/8",
    bingbot:
      "13.66.139.0/24 13.66.144.0/24 13.67.10.16/28 13.69.66.240/28 13.71.172.224/28 20.15.133.160/27 20.36.108.32/28 " +
      "20.43.120.16/28 20.74.197.0/28 20.79.107.240/28 20.125.163.80/28 40.77.139.0/25 40.77.167.0/24 40.77.177.0/24 " +
      "40.77.178.0/23 40.77.188.0/22 40.77.202.0/24 40.79.131.208/28 40.79.186.176/28 51.105.67.0/28 52.167.144.0/24 " +
      "52.231.148.0/28 65.55.210.0/24 139.217.52.0/28 157.55.39.0/24 191.233.204.224/28 199.30.24.0/23 207.46.13.0/24",
  }).map(([name, cidrs]) => [
    name,
    cidrs.split(" ").map((text) => ({ text, has: createNetworkMatcher(text) })),
  ]),
);

interface Network {
  readonly text: string;
  readonly has: (address: string) => boolean;
}

/**
 * A client that claims to be a search engine's crawler. `proof` is "elsewhere" if its IP address is outside
 * that crawler's networks.
 */
export type Crawler = { readonly name: string } & (
  | { readonly proof: "verified"; readonly network: string }
  /** The claim cannot be checked: the crawler's networks are unknown, or the logged IP address is private. */
  | { readonly proof: "unknown" }
  | { readonly proof: "elsewhere" }
);

export function identifyCrawler(agent: string | undefined, address: string): Crawler | undefined {
  const name = SEARCH_ENGINE.exec(agent ?? "")?.[0];
  if (name === undefined) {
    return undefined;
  }
  const networks = CRAWLER_NETWORKS.get(name.toLowerCase());
  if (networks === undefined || isPrivate(address)) {
    return { name, proof: "unknown" };
  }
  const network = networks.find(({ has }) => has(address))?.text;
  return network === undefined ? { name, proof: "elsewhere" } : { name, proof: "verified", network };
}
