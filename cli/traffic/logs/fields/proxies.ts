/**
 * Detects when a log's client IP addresses belong to a proxy. A per-IP rule would then appear to reject
 * nearly everyone, and nothing in the result would show why.
 */

import { PROXY_SAMPLE_SIZE } from "../bounds.ts";
import type { LogEntry } from "../entry.ts";
import { isCloudflare, isPrivate } from "./address.ts";

/** If nearly all requests come from this many IP addresses or fewer, those are probably a proxy's. */
const TOP_CLIENTS = 4;
const PROXY_SHARE_MIN = 0.95;
/** Fewer requests prove nothing: they may come from one person testing the site. */
const REQUESTS_MIN = 50;

export class ProxyDetector {
  readonly #requests = new Map<string, number>();
  #sampled = 0;

  /** Samples only the requests at the start of the log. */
  record({ client }: LogEntry): void {
    if (this.#sampled >= PROXY_SAMPLE_SIZE) {
      return;
    }
    this.#sampled++;
    this.#requests.set(client, (this.#requests.get(client) ?? 0) + 1);
  }

  /** Returns warnings to print with the result. */
  getWarnings(): readonly string[] {
    if (this.#sampled === 0) {
      return [];
    }
    const clients = [...this.#requests].sort(([, a], [, b]) => b - a);
    const getShare = (counted: readonly (readonly [string, number])[]): number =>
      counted.reduce((sum, [, count]) => sum + count, 0) / this.#sampled;
    const cloudflareShare = getShare(clients.filter(([client]) => isCloudflare(client)));
    if (cloudflareShare > 0.5) {
      return [
        `${formatPercent(cloudflareShare)} of the requests come from Cloudflare's IP addresses. ${ADVICE}`,
      ];
    }
    const topClients = clients.slice(0, TOP_CLIENTS);
    if (this.#sampled < REQUESTS_MIN || getShare(topClients) < PROXY_SHARE_MIN) {
      return [];
    }
    const significant = topClients.filter(([, count]) => count >= this.#sampled / 100);
    const names = significant.map(([client]) => client).join(", ");
    const kind = significant.every(([client]) => isPrivate(client))
      ? ", which is a private network and probably a proxy"
      : ", which may be a proxy";
    return [`${formatPercent(getShare(topClients))} of the requests come from ${names}${kind}. ${ADVICE}`];
  }
}

const ADVICE =
  "If another field holds the client's IP address, select it with --client FIELD, for example --client x-forwarded-for. " +
  "In the common log format, --client first selects the first IP address and --client last the last quoted field.";

const formatPercent = (share: number): string => `${Math.floor(share * 100)} %`;
