/**
 * Decides who sent each logged request, as a Worker would. Readers of formats only report the address that connected and the
 * forwarded list. The list is read from the right, in two steps:
 *
 *    192.0.2.66, 203.0.113.9, 198.51.100.7, 162.158.90.10      connecting address: 10.0.0.8
 *    invented    2: named by  1: what a     Cloudflare                             the site's own network
 *                a proxy of   Worker sees
 *                TRUSTED_PROXIES
 */
import { readProxies, senderOf, type TrustedProxies } from "../../shared/request/proxies.ts";
import { isCloudflare, isPrivate, OWN_NETWORKS } from "./address.ts";
import { CLIENTS_LOOKED_AT } from "./bounds.ts";
import type { LogEntry } from "./entry.ts";
import { copyOf } from "./memo.ts";

const FORWARDED = "x-forwarded-for";
const BEHIND_WORKER = readProxies(OWN_NETWORKS).proxies as TrustedProxies;
/** Stands for a connecting address that was found to be the site's own. */
const OWN_ADDRESS = "127.0.0.1";
/** An address that forwards for so many others is no household. */
const MANY = 10;

export class Senders {
  readonly #trusted: TrustedProxies | undefined;
  /** Entries that wait until it is known whether the log was written behind a proxy with a public address. */
  #held: LogEntry[] = [];
  #isBehindProxy: boolean | undefined;
  /** At the start of the log: the public addresses that connected, and whether each named another client. */
  readonly #connections = new Map<string, boolean>();
  /** At the start of the log: for each sender, its requests and the other addresses that its lists begin with. */
  readonly #senders = new Map<string, { requests: number; readonly named: Set<string> }>();
  #taken = 0;
  #decided = 0;

  constructor(trusted: TrustedProxies | undefined) {
    this.#trusted = trusted;
  }

  /** Takes the next entries of a log. Returns those whose sender is known now, in the same order. */
  take(entries: readonly LogEntry[], isLast: boolean): readonly LogEntry[] {
    if (this.#isBehindProxy === undefined) {
      for (const entry of entries) this.#note(entry);
      const connections = [...this.#connections.values()];
      const naming = connections.filter((names) => names).length;
      if (naming > 0) {
        // A client can write a list, but cannot make most other clients write one.
        if (isLast || this.#taken >= CLIENTS_LOOKED_AT) this.#isBehindProxy = naming > connections.length / 2;
        this.#held = this.#held.concat(entries);
        return this.#isBehindProxy === undefined ? [] : this.#held.splice(0).map((one) => this.#sent(one));
      }
      if (this.#taken >= CLIENTS_LOOKED_AT) this.#isBehindProxy = false;
    }
    return entries.map((entry) => this.#sent(entry));
  }

  /** Says which addresses were, or may be, a proxy's. */
  warnings(): readonly string[] {
    const naming = [...this.#connections].flatMap(([address, names]) => (names ? address : []));
    const some = `${naming.slice(0, 3).join(", ")}${naming.length > 3 ? " and others" : ""}`;
    const warnings = [...this.#senders]
      .filter(([, { requests, named }]) => named.size >= MANY && requests > this.#decided / 2)
      .map(
        ([sender]) =>
          `most requests come from ${sender}, with many other addresses in X-Forwarded-For. It is a proxy, or a client that ` +
          "invents them. A Worker counts it as one client unless TRUSTED_PROXIES names it, and so does the replay.",
      );
    if (naming.length === 0) return warnings;
    return [
      ...warnings,
      this.#isBehindProxy === true
        ? `this is the log of a server behind a proxy (${some}), so clients were read from X-Forwarded-For. If that proxy ` +
          "will stand in front of the Worker, name it in TRUSTED_PROXIES."
        : `X-Forwarded-For of ${some} was not believed, as any client can write it. TRUSTED_PROXIES names real proxies.`,
    ];
  }

  #note(entry: LogEntry): void {
    const { client } = entry;
    this.#taken += 1;
    if (this.#connections.get(client) === true || isPrivate(client) || isCloudflare(client)) return;
    const isTrusted = this.#trusted !== undefined && this.#senderOf(entry) !== client;
    if (!isTrusted) this.#connections.set(client, namesAnother(entry));
  }

  #sent(entry: LogEntry): LogEntry {
    this.#decided += 1;
    if (entry.forwarded === undefined && this.#trusted === undefined) return entry;
    const { forwarded = "", ...rest } = entry;
    const client = copyOf(this.#senderOf(entry));
    if (this.#decided <= CLIENTS_LOOKED_AT) {
      const known = this.#senders.get(client) ?? { requests: 0, named: new Set() };
      this.#senders.set(client, known);
      known.requests += 1;
      if (known.named.size < MANY) known.named.add(forwarded.split(",", 1).join());
    }
    return { ...rest, client };
  }

  #senderOf(entry: LogEntry): string {
    const { forwarded = "", headers } = entry;
    const read = (client: string, list: string, proxies: TrustedProxies): string => {
      const header = (name: string): string | undefined => (name === FORWARDED ? list : headers?.[name]);
      return senderOf({ client, place: "", header }, proxies) ?? client;
    };
    const isOwn = this.#isBehindProxy === true && namesAnother(entry);
    const found = read(isOwn ? OWN_ADDRESS : entry.client, forwarded, BEHIND_WORKER);
    const seen = found === OWN_ADDRESS && isOwn ? entry.client : found;
    if (this.#trusted === undefined) return seen;
    // Servers behind the Worker have made the list longer.
    const hops = forwarded.split(",").map((hop) => hop.trim());
    const at = hops.lastIndexOf(seen);
    return read(seen, at < 0 ? forwarded : hops.slice(0, at).join(), this.#trusted);
  }
}

/** A list that contains the connecting address was written by the server itself, or by Cloudflare. */
const namesAnother = ({ client, forwarded }: LogEntry): boolean =>
  forwarded !== undefined &&
  !forwarded.split(/[\s,[\]]+/).some((hop) => hop === client || hop.startsWith(`${client}:`));
