/** The part of a world that isolates, owners and hubs all use. Each of them extends it with what else it needs. */
import type { VirtualScheduler } from "../../cli/traffic/replay/simulation/scheduler.ts";
import type { Region } from "../../shared/places/region.ts";
import type { Random } from "../tools/random.ts";
import type { Tally } from "./faults.ts";
import type { Network } from "./network.ts";

export interface Environment {
  readonly scheduler: VirtualScheduler;
  readonly network: Network;
  readonly tally: Tally;
  readonly random: Random;
  readonly wire: "bytes" | "values";
  /** True if each region has many further isolates, which are not simulated. */
  readonly isCrowded?: boolean;
  /** Returns the one-way latency between a place and a region's hub, in ms. */
  hubDistance(place: number, region: Region): number;
}
