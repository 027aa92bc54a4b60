/** The locations of POPs, owners and hubs, and the latencies between them. This is module state of the core service. */
import { env } from "cloudflare:workers";
import { type City, findCity, HUB_CITIES } from "../../../shared/places/cities.ts";
import { estimateRoundTripMs } from "../../../shared/places/distance.ts";
import { REGIONS } from "../../../shared/places/region.ts";
import type { ClusterSetup, Pop } from "../types.ts";

const setup = (env as unknown as { readonly CLUSTER: ClusterSetup }).CLUSTER;
const popsByName = new Map(setup.pops.map((pop) => [pop.name, pop]));

/** The POPs of this cluster, in order. */
export const pops: readonly Pop[] = setup.pops;

/** The cluster's record of one owner. It outlives the Durable Object's memory. */
interface OwnerPlacement {
  /** The POP that called the owner first. The owner stays at that location. */
  readonly pop: string;
  callsStarted: number;
  callsRunning: number;
}

/** Every owner that has been called and still has clients, by object name. */
export const owners = new Map<string, OwnerPlacement>();

/** Returns the record of an owner that `pop` has called. The first caller decides the owner's location. */
export function placeOwner(owner: string, pop: string): OwnerPlacement {
  const known = owners.get(owner);
  if (known !== undefined) {
    return known;
  }
  const placement = { pop, callsStarted: 0, callsRunning: 0 };
  owners.set(owner, placement);
  return placement;
}

const oneWayMs = (a: City, b: City): number => estimateRoundTripMs(a, b, setup.distance) / 2;

function getPopCity(name: string): City {
  const pop = popsByName.get(name);
  if (pop === undefined) {
    throw new Error(`no POP ${name} in this cluster`);
  }
  return pop.city;
}

function getHubCity(region: string): City {
  const known = REGIONS.find((name) => name === region);
  const city = known && findCity(HUB_CITIES[known]);
  if (city === undefined) {
    throw new Error(`no region ${region}: a hub is named by its location hint`);
  }
  return city;
}

/** The one-way latency from a POP to an owner. A new owner will be located at this POP. */
export const toOwnerMs = (pop: string, owner: string): number =>
  oneWayMs(getPopCity(pop), getPopCity(owners.get(owner)?.pop ?? pop));

/** The one-way latency from an owner at `pop` to the hub of a region. */
export const ownerToHubMs = (pop: string, region: string): number =>
  oneWayMs(getPopCity(pop), getHubCity(region));

/** The one-way latency from a POP to the hub of a region. */
export const popToHubMs = ownerToHubMs;
