/**
 * Sends the schedule into a simulated network in virtual time: the production core in the simulator's world, without
 * faults. A POP is one isolate that lives throughout, as in the local cluster.
 */
import { setImmediate } from "node:timers/promises";
import type { LiveRules } from "../../cli/replay/run.ts";
import type { Decision } from "../../shared/isolate/decision.ts";
import { KeyHasher } from "../../shared/keys/key.ts";
import type { Accounts } from "../../shared/owner/accounts.ts";
import { REGIONS } from "../../shared/places/region.ts";
import type { LeaseRequest } from "../../shared/protocol/messages.ts";
import { type EpochMs, epochMs } from "../../shared/time.ts";
import type { Tally } from "../simulator/faults.ts";
import { Witness } from "../simulator/witness.ts";
import { World } from "../simulator/world.ts";
import { seededRandom, seedFor } from "../tools/random.ts";
import { REQUESTS_PER_PAUSE } from "./bounds.ts";
import { type Charged, chargesUnder } from "./charges.ts";
import type { Planned } from "./schedule.ts";
import type { Answer, SendWatch, Sent } from "./sender.ts";
import type { VirtualPops } from "./virtual-pops.ts";

/** A request with what it counts under: worked out once, used by every way of counting. */
export interface ChargedRequest extends Charged {
  readonly planned: Planned;
  /** When it is sent: whole milliseconds, as every clock gives them. */
  readonly sentAt: EpochMs;
}

/** @param start virtual time at the beginning of the schedule */
export function chargeAll(
  plan: readonly Planned[],
  start: number,
  live: LiveRules,
): readonly ChargedRequest[] {
  const chargesOf = chargesUnder(live);
  return plan.map((planned) => {
    const sentAt = epochMs(Math.floor(start + planned.atMs));
    return { planned, sentAt, ...chargesOf(planned.entry, sentAt) };
  });
}

export interface VirtualWish extends LiveRules {
  readonly pops: VirtualPops;
  readonly seed: number;
  /** Virtual time at the beginning of the schedule. */
  readonly start: number;
}

export interface VirtualRun {
  /** In the order sent. */
  readonly sent: readonly (Sent & Charged)[];
  readonly tally: Tally;
  /** Accounts that owners opened; each leaves a row behind that an alarm deletes later. */
  readonly opened: number;
  /** Round trip from an owner to the farthest hub, the longest of all owners', ms. */
  readonly farthestHubMs: number;
}

/** Runs the schedule to the last message. The same arguments give the same run on every machine. */
export async function sendVirtual(
  requests: readonly ChargedRequest[],
  { rules, secret, pops, seed, start }: VirtualWish,
  { progress, signal }: SendWatch = {},
): Promise<VirtualRun> {
  const witness = new OpenedAccounts();
  const random = seededRandom(seedFor(seed, "network"));
  const world = new World({ rules, places: pops.places, hostFor: pops.hostFor, random, witness, start });
  // They hash keys as the deployment would, so that windows lie where the exact count has them.
  const hashers = rules.map((rule) => new KeyHasher(secret, rule.version));
  const isolates = pops.names.map((pop, place) => world.bear(place, { pop, hashers }));
  const sent: (Sent & Charged)[] = [];
  for (const [index, request] of requests.entries()) {
    const { planned, indexes, keys, refusedBy } = request;
    if (index % REQUESTS_PER_PAUSE === 0) await setImmediate();
    signal?.throwIfAborted();
    const isolate = isolates[planned.pop];
    if (isolate === undefined) throw new RangeError(`there is no POP ${planned.pop}`);
    world.runUntil(start + planned.atMs);
    const at = world.agenda.now;
    const end = (answer: Answer): void => {
      sent[index] = { ...request, lateMs: 0, tookMs: world.agenda.now - at, answer };
    };
    if (refusedBy !== undefined || indexes.length === 0) {
      isolate.listen();
      end(uncountedBy(refusedBy?.name));
    } else {
      const arrival = {
        client: keys.getKeyText(indexes[0] as number),
        keyOf: keys.getKey.bind(keys),
        rules: indexes,
      };
      isolate.request({ ...arrival, cost: 1 }, ({ decision }) => end(answerOf(decision)));
    }
    progress?.(index + 1);
  }
  while (world.step());
  return { sent, tally: world.tally, opened: witness.opened, farthestHubMs: farthestHub(world, pops) };
}

const uncountedBy = (rule: string | undefined): Answer =>
  rule === undefined
    ? { status: 200, decision: "unlimited", left: new Map() }
    : { status: 429, decision: "blocked", rule, left: new Map() };

function answerOf(decision: Decision | undefined): Answer {
  if (decision === undefined) throw new Error("an isolate whose rules are good decides every request");
  const { admitted, unavailable, how, rule, quotas } = decision;
  const left = new Map(quotas.map((quota) => [quota.rule.name, quota.remaining]));
  return { status: admitted ? 200 : unavailable ? 503 : 429, decision: how, rule: rule.name, left };
}

/** Counts the accounts that come into being. */
class OpenedAccounts extends Witness {
  opened = 0;

  override taking(accounts: Accounts, asks: readonly LeaseRequest[]): void {
    // Rows were loaded just before: what is still missing has none.
    this.opened += new Set(accounts.findUnloaded(asks)).size;
  }
}

function farthestHub(world: World, { names, hostFor }: VirtualPops): number {
  const oneWays = names.flatMap((_, pop) => REGIONS.map((region) => world.hubDistance(hostFor(pop), region)));
  return 2 * Math.max(...oneWays);
}
