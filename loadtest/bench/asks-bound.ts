/** What an owner can be asked at most, by distance and time alone: the request rate is not in it. */
import { estimateRoundTripMs } from "../../shared/places/distance.ts";
import { resolvePops } from "../cluster/pops.ts";
import { sum } from "./part.ts";

/** Round trips to an owner that stands next to the first POP, in the POPs' order, ms. */
export const roundTripsMs = (pops: readonly string[]): readonly number[] =>
  resolvePops(pops).map(({ city }, _, [first]) => estimateRoundTripMs(first?.city ?? city, city));

/** Asks per second: one is out per isolate, and takes a round trip at least. */
export const asksPerSecondMax = (trips: readonly number[]): number => sum(trips.map((ms) => 1000 / ms));

/** Asks in some seconds: at that rate, and one of each isolate that was on its way when they began. */
export const asksMax = (trips: readonly number[], seconds: number): number =>
  sum(trips.map((ms) => Math.floor((1000 * seconds) / ms) + 1));
