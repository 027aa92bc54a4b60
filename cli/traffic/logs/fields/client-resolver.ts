/**
 * Determines the client of each logged request, as a Worker would. The format parsers report only the
 * connecting address and the `X-Forwarded-For` list. The list is read from the right, in two steps: first to
 * the address that a Worker would see, then through the proxies in TRUSTED_PROXIES.
 *
 *    192.0.2.66, 203.0.113.9, 198.51.100.7, 162.158.90.10      connecting address: 10.0.0.8
 *    forged      2: reported  1: what a     Cloudflare                             the origin's own network
 *                by a proxy   Worker sees
 *                in TRUSTED_PROXIES
 */
import {
  parseTrustedProxies,
  resolveClientIp,
  type TrustedProxies,
} from "../../../../shared/request/proxies.ts";
import { PROXY_SAMPLE_SIZE } from "../bounds.ts";
import type { LogEntry } from "../entry.ts";
import { copyString } from "../memo.ts";
import { isCloudflare, isPrivate, OWN_NETWORKS } from "./address.ts";

const FORWARDED = "x-forwarded-for";
const INTERNAL_PROXIES = parseTrustedProxies(OWN_NETWORKS).proxies as TrustedProxies;
/** Substitutes for a connecting address that was identified as the origin's own proxy. */
const INTERNAL_ADDRESS = "127.0.0.1";
/** An IP address that forwards for this many others is not a household. */
const FORWARDED_CLIENTS_MIN = 10;

export class ClientResolver {
  readonly #trusted: TrustedProxies | undefined;
  /**
   * Entries that are buffered until it is known whether the log was written behind a proxy with a public IP
   * address.
   */
  #buffered: LogEntry[] = [];
  #isBehindProxy: boolean | undefined;
  /**
   * From the start of the log: each public connecting address, and whether it forwarded for another client.
   */
  readonly #connections = new Map<string, boolean>();
  /**
   * From the start of the log: each client's request count, and the distinct first entries of its
   * `X-Forwarded-For` lists.
   */
  readonly #clientStats = new Map<string, { requests: number; readonly named: Set<string> }>();
  #sampled = 0;
  #resolved = 0;

  constructor(trusted: TrustedProxies | undefined) {
    this.#trusted = trusted;
  }

  /**
   * Accepts the next entries of a log. Returns the entries whose client is now known, in their original
   * order.
   */
  push(entries: readonly LogEntry[], isLast: boolean): readonly LogEntry[] {
    if (this.#isBehindProxy === undefined) {
      for (const entry of entries) {
        this.#sample(entry);
      }
      const connections = [...this.#connections.values()];
      const forwardingCount = connections.filter((forwards) => forwards).length;
      if (forwardingCount > 0) {
        // One client can forge the header, but it cannot make most other clients send one.
        if (isLast || this.#sampled >= PROXY_SAMPLE_SIZE) {
          this.#isBehindProxy = forwardingCount > connections.length / 2;
        }
        this.#buffered = this.#buffered.concat(entries);
        return this.#isBehindProxy === undefined
          ? []
          : this.#buffered.splice(0).map((entry) => this.#resolveEntry(entry));
      }
      if (this.#sampled >= PROXY_SAMPLE_SIZE) {
        this.#isBehindProxy = false;
      }
    }
    return entries.map((entry) => this.#resolveEntry(entry));
  }

  /** Returns warnings about IP addresses that are, or may be, a proxy's. */
  getWarnings(): readonly string[] {
    const forwarders = [...this.#connections].flatMap(([address, forwards]) => (forwards ? address : []));
    const examples = `${forwarders.slice(0, 3).join(", ")}${forwarders.length > 3 ? " and others" : ""}`;
    const warnings = [...this.#clientStats]
      .filter(
        ([, { requests, named }]) => named.size >= FORWARDED_CLIENTS_MIN && requests > this.#resolved / 2,
      )
      .map(
        ([sender]) =>
          `Most requests come from ${sender}, with many other IP addresses in X-Forwarded-For. It is either a proxy or a client ` +
          "that forges the header. Both a Worker and the replay count it as one client, unless TRUSTED_PROXIES lists it.",
      );
    if (forwarders.length === 0) {
      return warnings;
    }
    return [
      ...warnings,
      this.#isBehindProxy === true
        ? `The server is behind a proxy (${examples}), so clients were read from X-Forwarded-For. If that proxy will also be ` +
          "in front of the Worker, add it to TRUSTED_PROXIES."
        : `X-Forwarded-For from ${examples} was ignored, because any client can forge it. Add real proxies to TRUSTED_PROXIES.`,
    ];
  }

  #sample(entry: LogEntry): void {
    const { client } = entry;
    this.#sampled += 1;
    if (this.#connections.get(client) === true || isPrivate(client) || isCloudflare(client)) {
      return;
    }
    const isTrusted = this.#trusted !== undefined && this.#resolveClient(entry) !== client;
    if (!isTrusted) {
      this.#connections.set(client, forwardsForAnother(entry));
    }
  }

  #resolveEntry(entry: LogEntry): LogEntry {
    this.#resolved += 1;
    if (entry.forwarded === undefined && this.#trusted === undefined) {
      return entry;
    }
    const { forwarded = "", ...rest } = entry;
    const client = copyString(this.#resolveClient(entry));
    if (this.#resolved <= PROXY_SAMPLE_SIZE) {
      const stats = this.#clientStats.getOrInsertComputed(client, () => ({ requests: 0, named: new Set() }));
      stats.requests += 1;
      if (stats.named.size < FORWARDED_CLIENTS_MIN) {
        stats.named.add(forwarded.split(",", 1).join());
      }
    }
    return { ...rest, client };
  }

  #resolveClient(entry: LogEntry): string {
    const { forwarded = "", headers } = entry;
    const resolve = (client: string, list: string, proxies: TrustedProxies): string => {
      const header = (name: string): string | undefined => (name === FORWARDED ? list : headers?.[name]);
      return resolveClientIp({ client, networkLocation: "", header }, proxies) ?? client;
    };
    const isFromOwnProxy = this.#isBehindProxy === true && forwardsForAnother(entry);
    const found = resolve(isFromOwnProxy ? INTERNAL_ADDRESS : entry.client, forwarded, INTERNAL_PROXIES);
    const workerPeer = found === INTERNAL_ADDRESS && isFromOwnProxy ? entry.client : found;
    if (this.#trusted === undefined) {
      return workerPeer;
    }
    // Drop the entries that servers behind the Worker appended to the list.
    const hops = forwarded.split(",").map((hop) => hop.trim());
    const peerIndex = hops.lastIndexOf(workerPeer);
    return resolve(workerPeer, peerIndex < 0 ? forwarded : hops.slice(0, peerIndex).join(), this.#trusted);
  }
}

/**
 * Whether the list names only other clients. A list that contains the connecting address was written by the
 * server itself or by Cloudflare.
 */
const forwardsForAnother = ({ client, forwarded }: LogEntry): boolean =>
  forwarded !== undefined &&
  !forwarded.split(/[\s,[\]]+/).some((hop) => hop === client || hop.startsWith(`${client}:`));
