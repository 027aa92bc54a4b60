/**
 * Handles logs whose IP addresses were masked for privacy. Each client in such a log is a whole network, so
 * it seems to send more requests than any real client does.
 */
import { formatNumber } from "../../../terminal/columns.ts";
import { PROXY_SAMPLE_SIZE } from "../bounds.ts";
import type { LogEntry } from "../entry.ts";
import { isMaskedAddress, unmaskAddress } from "./address.ts";

/** About 1 in 256 real IP addresses ends in zero, so a few of them prove nothing. */
const NETWORKS_MIN = 3;
const NETWORK_SHARE_MIN = 0.8;

export class MaskDetector {
  readonly #clients = new Set<string>();
  #sampled = 0;
  #placeholders = 0;

  /** Returns the entry. If its IP address has placeholders, as in `198.51.100.x`, they become zeros. */
  normalize(entry: LogEntry): LogEntry {
    if (!isMaskedAddress(entry.client)) {
      return entry;
    }
    this.#placeholders += 1;
    return { ...entry, client: unmaskAddress(entry.client) };
  }

  /** Samples only the requests at the start of the log. */
  record({ client }: LogEntry): void {
    if (this.#sampled++ < PROXY_SAMPLE_SIZE) {
      this.#clients.add(client);
    }
  }

  getWarning(): string | undefined {
    const networks = [...this.#clients].filter((client) => /(?:\.0|::|:0)$/.test(client));
    const isTruncated =
      networks.length >= NETWORKS_MIN && networks.length >= NETWORK_SHARE_MIN * this.#clients.size;
    if (!isTruncated && this.#placeholders === 0) {
      return undefined;
    }
    const finding =
      this.#placeholders > 0
        ? `The IP address is masked in ${formatNumber(this.#placeholders)} of the requests. The masked part was read as 0.`
        : `The IP addresses are masked, as in ${networks[0]}.`;
    return `${finding} These clients are networks, so they seem busier than the single IP addresses that a Worker counts.`;
  }
}
