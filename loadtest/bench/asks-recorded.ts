/**
 * What isolates ask the owner of busy clients, recorded in virtual time: today's, and those of the release before. An owner can then be asked the same as fast as it answers.
 */
import { getRegion } from "../../shared/places/region.ts";
import { decodeReply, encodeLeaseRequests } from "../../shared/protocol/lease-codec.ts";
import type { LeaseRequest } from "../../shared/protocol/messages.ts";
import { parseRules } from "../../shared/rules/rule.ts";
import { resolvePops } from "../cluster/pops.ts";
import { World } from "../simulator/world.ts";
import { seededRandom } from "../tools/random.ts";
import { releasedModules } from "../tools/released.ts";
import { readRules } from "./ours.ts";

export interface RecordedLoad {
  readonly pops: readonly string[];
  readonly isolatesPerPop: number;
  /** A rule as it stands in wrangler.toml. */
  readonly rule: object;
  readonly clients: number;
  /** Requests per second of all clients, over the isolates in turn. */
  readonly rate: number;
  /** It ends with the call that brings as many Asks. */
  readonly asks: number;
}

export interface Recording {
  /** What each isolate said, call by call, in base64. */
  readonly frames: readonly (readonly string[])[];
  readonly asks: number;
  /** Whether the reply to the last frame of an isolate grants all that it asks for. */
  readonly isGranted: (isolate: number, reply: Uint8Array) => boolean;
}

interface AnyOwner {
  ask(asks: readonly LeaseRequest[], reply: unknown): void;
}

/** The simulator's world in either release. */
interface AnyWorld {
  dress: (owner: AnyOwner) => void;
  readonly agenda: { readonly now: number };
  bear(place: number, options: { readonly pop: string }): AnyIsolate;
  runUntil(time: number): void;
}

interface AnyIsolate {
  request(arrival: object, done: () => void): unknown;
}

interface Release {
  readonly World: new (options: object) => AnyWorld;
  readonly parseRules: typeof parseRules;
  readonly regionOf: typeof getRegion;
}

export const recordToday = (load: RecordedLoad): Recording =>
  record({ World: World as unknown as Release["World"], parseRules, regionOf: getRegion }, load);

/** Undefined without a history. */
export async function recordReleased(load: RecordedLoad): Promise<Recording | undefined> {
  const modules = await releasedModules(
    "loadtest/simulator/world.ts",
    "shared/rules/rule.ts",
    "shared/places/region.ts",
  );
  return modules && record(Object.assign({}, ...modules) as Release, load);
}

function isGranted(asks: readonly LeaseRequest[], bytes: Uint8Array): boolean {
  const reply = decodeReply(bytes, asks);
  return (
    reply.ok && reply.replies.every((answer) => answer.kind === "granted" && answer.retryMs.length === 0)
  );
}

function record(release: Release, load: RecordedLoad): Recording {
  const { pops, clients, rate } = load;
  const rules = readRules([load.rule], release.parseRules);
  const places = resolvePops(pops).map(({ city }) => ({
    ...city,
    region: release.regionOf(city.continent, city.longitude),
  }));
  const random = seededRandom(1);
  const world = new release.World({ rules, places, random, wire: "values", start: Date.now() });
  /** The calls of each isolate, in order. */
  const calls = new Map<string, (readonly LeaseRequest[])[]>();
  let count = 0;
  world.dress = (owner) => {
    const ask = owner.ask.bind(owner);
    owner.ask = (asks, reply) => {
      const isolate = (asks[0]?.source ?? "").replace(/\.[^.]*$/, "");
      calls.set(isolate, [...(calls.get(isolate) ?? []), structuredClone(asks)]);
      count += asks.length;
      ask(asks, reply);
    };
  };
  const isolates = Array.from({ length: pops.length * load.isolatesPerPop }, (_, at) => {
    const place = at % pops.length;
    return world.bear(place, { pop: pops[place] as string });
  });
  const start = world.agenda.now;
  for (let sent = 0; count < load.asks; sent += 1) {
    world.runUntil(start + (1000 * sent) / rate);
    const client = `ip=client-${Math.floor(sent / isolates.length) % clients}`;
    isolates[sent % isolates.length]?.request({ client, rules: [0], cost: 1 }, () => undefined);
  }
  const all = [...calls.values()];
  return {
    frames: all.map((own) => own.map((asks) => Buffer.from(encodeLeaseRequests(asks)).toString("base64"))),
    asks: count,
    isGranted: (isolate, reply) => isGranted(all[isolate]?.at(-1) ?? [], reply),
  };
}
