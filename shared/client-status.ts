/** Decides which state a client is in. The dashboard, the HTTP API and the CLI all show this result. */
import type { CalendarUnit } from "./calendar.ts";

/** From this fraction of its limit, a client is near the limit. */
const NEAR_FRACTION = 0.8;

/** In the order of their importance to an operator. */
export const CLIENT_STATES = [
  "over",
  "banned",
  "denied",
  "at-limit",
  "near",
  "not-enforced",
  "exempt",
  "allowed",
] as const;
export type ClientState = (typeof CLIENT_STATES)[number];

export interface ClientBan {
  /** `client` is a manual or automatic ban of the client under its rule. */
  readonly scope: "client" | "network" | "site";
  /** The banned network, or the key of the site-wide ban. */
  readonly key?: string | undefined;
  readonly until: number;
  /** The remaining fields are set only for a manual ban, and only by an inspection. */
  readonly reason?: string | undefined;
  readonly by?: string | undefined;
  readonly who?: string | undefined;
  readonly at?: number | undefined;
}

/** Everything that decides a client's next request under one rule. Times are Unix time in milliseconds. */
export interface ClientFacts {
  readonly used?: number | undefined;
  /** The limit in force, from the plan, a temporary change or an override, plus top-ups and credits. */
  readonly limit?: number | undefined;
  /** The window of `used` and `limit`, if the rule's plans have different ones. */
  readonly unit?: CalendarUnit | undefined;
  /** False if the counter or the client's own ban would reject a request. */
  readonly hasQuota: boolean;
  /** When that ends, if waiting helps. */
  readonly retryAt?: number | undefined;
  readonly bans: readonly ClientBan[];
  /** Set if the client is on an allow list or on the rule's deny list. */
  readonly list?: "allow" | "deny" | undefined;
  /** False in shadow mode, with `ENFORCE = false`, and for a rule that only tags requests. */
  readonly isEnforced: boolean;
}

/** A client's state as the Worker has read it from the client's owner. */
export interface ClientStatus extends ClientFacts {
  readonly state: ClientState;
  readonly used: number;
  readonly limit: number;
  /** False if `used` may lack requests that isolates have not reported yet. */
  readonly isExact: boolean;
  /** When the status has to be read again, because a ban, a limit or usage expires. */
  readonly changesAt?: number | undefined;
}

export const getUsedFraction = ({ used, limit }: Pick<ClientFacts, "used" | "limit">): number | undefined =>
  used === undefined || limit === undefined ? undefined : limit === 0 ? 1 : Math.min(1, used / limit);

/** @param isRejected true if a request is known to have been rejected, and its retry time still applies */
export function getClientState(facts: ClientFacts, isRejected = false): ClientState {
  const { hasQuota, bans, list, isEnforced } = facts;
  if (list === "allow") {
    return "exempt";
  }
  // A site-wide ban also applies under a rule that is not enforced.
  if (bans.some(({ scope }) => isEnforced || scope === "site")) {
    return "banned";
  }

  const wouldReject = !hasQuota || list === "deny" || bans.length > 0;
  if (wouldReject && !isEnforced) {
    return "not-enforced";
  }
  if (list === "deny") {
    return "denied";
  }
  if (isRejected && isEnforced) {
    return "over";
  }
  if (!hasQuota) {
    return "at-limit";
  }
  return (getUsedFraction(facts) ?? 0) >= NEAR_FRACTION ? "near" : "allowed";
}

/** True if the client's next request is rejected. */
export const isRejecting = (state: ClientState): boolean =>
  state === "over" || state === "banned" || state === "denied" || state === "at-limit";

/** Returns the status that describes a client with several counters: a banned one, or else the one with the most usage. */
export const pickStatus = (statuses: readonly ClientStatus[]): ClientStatus | undefined =>
  [...statuses].sort(
    (a, b) => Number(b.state === "banned") - Number(a.state === "banned") || b.used - a.used,
  )[0];
