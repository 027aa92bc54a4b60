/** Types that the launcher shares with the code inside workerd. */

import type { Backlog } from "../../shared/isolate/view.ts";
import type { City } from "../../shared/places/cities.ts";
import type { CommandResult } from "../../shared/protocol/commands.ts";

/** One POP of the cluster. */
export interface Pop {
  /** The code that the user gave (`CHI`), which need not be the city's own (`ORD`). */
  readonly name: string;
  readonly url: string;
  readonly city: City;
}

/** The launcher passes this to the code inside workerd, as the binding `CLUSTER`. */
export interface ClusterSetup {
  readonly pops: readonly Pop[];
  /** Multiplies all simulated latencies; 0 turns them off. */
  readonly distance: number;
}

/** A POP's state for one client under one rule. */
export interface PopKey {
  readonly rule: string;
  readonly key: string;
  readonly window: number;
  readonly used: number;
  readonly credit: number;
  /** The size of its lease. `threshold` is the threshold in effect. */
  readonly ahead: number;
  readonly threshold: number;
  readonly claimed: boolean;
  /** Unix time in milliseconds, or `null` if the client is not blocked. */
  readonly blockedUntil: number | null;
}

export interface PopState {
  readonly name: string;
  readonly url: string;
  /** The isolate's source id. */
  readonly source: string;
  readonly keys: readonly PopKey[];
  /** The tags of the clients with a manual ban or override. */
  readonly listed: readonly number[];
}

/** The response to `GET /api/waiting`. */
export interface ClusterWaiting {
  readonly pops: readonly (Backlog & { readonly name: string })[];
}

/** The response to `GET /api/state`. */
export interface ClusterState {
  /** Unix time in milliseconds. */
  readonly now: number;
  readonly pops: readonly PopState[];
  readonly owners: readonly CommandResult[];
  /** The number of announcements since the start. Each counts once, however many hubs received it. */
  readonly announcements: number;
}

/** The response to `GET /api/traffic`: the calls to all owners since the start. Reading it wakes no owner. */
export interface Traffic {
  /** Unix time in milliseconds. */
  readonly now: number;
  readonly pops: readonly PopTraffic[];
  /** The number of calls that an owner is still handling. */
  readonly running: number;
}

export interface PopTraffic {
  readonly name: string;
  /** A call to a dedicated owner has one lease request. A call to a shared owner may have several. */
  readonly calls: number;
  /** The calls that were retries: they had the same lease requests as the POP's previous call. */
  readonly repeated: number;
}
