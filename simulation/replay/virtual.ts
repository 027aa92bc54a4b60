/**
 * Sends requests through the production code in the simulator, in virtual time and without faults. Each POP has one
 * isolate, which is never evicted.
 */
import { setImmediate } from "node:timers/promises";
import type { LiveRules } from "../../cli/traffic/replay/run.ts";
import type { Decision } from "../../shared/isolate/decision.ts";
import { KeyHasher } from "../../shared/keys/key.ts";
import type { Accounts } from "../../shared/owner/accounts.ts";
import { REGIONS } from "../../shared/places/region.ts";
import type { LeaseRequest } from "../../shared/protocol/messages.ts";
import type { Tally } from "../simulator/faults.ts";
import { Observer } from "../simulator/observer.ts";
import { World } from "../simulator/world.ts";
import { seededRandom, seedFor } from "../tools/random.ts";
import type { ChargedRequest } from "./charges.ts";
import type { VirtualPops } from "./virtual-pops.ts";

/** The requests between two yields to the event loop, which let Ctrl-C stop the run. They take a few ms. */
const YIELD_EVERY = 1_000;

export interface DecidedRequest extends ChargedRequest {
  readonly tookMs: number;
  readonly status: 200 | 429 | 503;
  readonly admitted: boolean;
  /** How the request was decided, as the header `x-onecount` names it. */
  readonly how: Decision["how"] | "unlimited";
  /** Undefined if no rule counts the request. */
  readonly decision: Pick<Decision, "rule" | "quotas"> | undefined;
}

export interface VirtualOptions extends LiveRules {
  readonly pops: VirtualPops;
  readonly seed: number;
  /** The virtual time of the first request. */
  readonly start: number;
  /** Receives the number of requests that have been sent. */
  readonly progress: (sent: number) => void;
  readonly signal: AbortSignal;
}

export interface VirtualRun {
  /** In the order in which they were sent. */
  readonly requests: readonly DecidedRequest[];
  readonly tally: Tally;
  /** The accounts that owners created. Each leaves a row, which an alarm deletes later. */
  readonly opened: number;
  /** The longest round trip from any owner to any hub. */
  readonly farthestHubMs: number;
}

/** Runs until the last message has arrived. The same arguments give the same result on every machine. */
export async function sendVirtual(
  requests: readonly ChargedRequest[],
  { rules, secret, pops, seed, start, progress, signal }: VirtualOptions,
): Promise<VirtualRun> {
  const observer = new AccountCounter();
  const random = seededRandom(seedFor(seed, "network"));
  const world = new World({ rules, places: pops.places, hostFor: pops.hostFor, random, observer, start });
  // With the deployment's secret, each key has the same windows here as in the exact counter.
  const hashers = rules.map((rule) => new KeyHasher(secret, rule.ruleId));
  const isolates = pops.names.map((pop, place) => world.createIsolate(place, { pop, hashers }));
  const decided: DecidedRequest[] = [];
  for (const [index, request] of requests.entries()) {
    const { planned, indexes, keys, refusedBy } = request;
    if (index % YIELD_EVERY === 0) {
      await setImmediate();
    }
    signal.throwIfAborted();
    const isolate = isolates[planned.pop];
    if (isolate === undefined) {
      throw new RangeError(`there is no POP ${planned.pop}`);
    }
    world.runUntil(start + planned.atMs);
    const at = world.scheduler.now;
    const finish = (
      status: DecidedRequest["status"],
      how: DecidedRequest["how"],
      decision?: DecidedRequest["decision"],
    ): void => {
      decided[index] = {
        ...request,
        tookMs: world.scheduler.now - at,
        status,
        admitted: status === 200,
        how,
        decision,
      };
    };
    if (refusedBy !== undefined || indexes.length === 0) {
      isolate.listen();
      if (refusedBy === undefined) {
        finish(200, "unlimited");
      } else {
        finish(429, "blocked", { rule: refusedBy, quotas: [] });
      }
    } else {
      const arrival = {
        client: keys.getKeyText(indexes[0] as number),
        keyOf: keys.getKey.bind(keys),
        rules: indexes,
      };
      isolate.request({ ...arrival, cost: 1 }, ({ decision }) => {
        if (decision === undefined) {
          throw new Error("an isolate with valid rules did not decide a request");
        }
        const { admitted, unavailable, how, rule, quotas } = decision;
        finish(admitted ? 200 : unavailable ? 503 : 429, how, { rule, quotas });
      });
    }
    progress(index + 1);
  }
  while (world.step()) {}
  return {
    requests: decided,
    tally: world.tally,
    opened: observer.opened,
    farthestHubMs: getFarthestHubMs(world, pops),
  };
}

/** Counts the accounts that owners create. */
class AccountCounter extends Observer {
  opened = 0;

  override onLeaseRequestsReceived(accounts: Accounts, leaseRequests: readonly LeaseRequest[]): void {
    // The stored rows have just been loaded, so an account that is still missing is new.
    this.opened += new Set(accounts.findUnloaded(leaseRequests)).size;
  }
}

function getFarthestHubMs(world: World, { names, hostFor }: VirtualPops): number {
  const oneWays = names.flatMap((_, pop) => REGIONS.map((region) => world.hubDistance(hostFor(pop), region)));
  return 2 * Math.max(...oneWays);
}
