/** An owner's rows with the links of its clients. See `shared/protocol/counter-link.ts`. */
import type { CounterLink } from "../../shared/protocol/counter-link.ts";
import { type EpochMs, epochMs } from "../../shared/time.ts";
import type { Kv } from "../kv.ts";

export const LINKS_PREFIX = "links:";

/** A client can choose its paths, so only its newest links are kept. */
const LINKS_MAX = 32;

export const readLinks = (kv: Kv, hash: string, now: number): CounterLink[] | undefined =>
  (kv.get(LINKS_PREFIX + hash) as readonly CounterLink[] | undefined)?.filter(({ until }) => until > now);

export function addLink(kv: Kv, hash: string, link: CounterLink, now: number): void {
  const others = readLinks(kv, hash, now)?.filter((other) => other.hash !== link.hash) ?? [];
  kv.put(LINKS_PREFIX + hash, [...others, link].slice(-LINKS_MAX));
}

/** Returns when the next row expires, or `undefined` if none remains. */
export function deleteExpiredLinks(kv: Kv, now: number): EpochMs | undefined {
  let next: EpochMs | undefined;
  for (const [name, links] of [...kv.list<readonly CounterLink[]>({ prefix: LINKS_PREFIX })]) {
    const end = Math.max(...links.map(({ until }) => until));
    if (end <= now) {
      kv.delete(name);
    } else {
      next = epochMs(Math.min(next ?? end, end));
    }
  }
  return next;
}
