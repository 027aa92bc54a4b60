/**
 * No sequence of plans gets more than the sum of what each would allow, and no request is rejected that its plan allows.
 * This judges only what the calls have returned, so it leaves out no step.
 */
import { getWindow } from "./periods.ts";
import { type Program, readLimit, readWindow, type Step, type Terms } from "./program.ts";
import type { Observation } from "./run.ts";

/** Usage that a plan has allowed. A reservation counts at some time until `until`. */
interface Grant {
  readonly at: number;
  until: number;
  cost: number;
  /** The plan and its window. */
  readonly name: string;
  readonly limit: number;
}

/**
 * Returns the usage that exceeds the limit of its plan and window. Quota that another plan has left may pay for a reservation.
 * @param reserved the cost of all reservations
 */
function sumExcess(grants: readonly Grant[], reserved: number): number {
  let [excess, unused] = [0, 0];
  for (const group of Map.groupBy(grants, ({ name }) => name).values()) {
    const left = group.reduce((rest, { cost }) => rest - cost, (group[0] as Grant).limit);
    excess += Math.max(0, -left);
    unused += Math.max(0, left);
  }
  return excess - Math.min(reserved, unused);
}

/** Adds `unpaid`, the usage that nothing has paid for, and `isWronglyRejected` to the observation of each request. */
export function judgeAllowance(
  { version: { shape }, steps }: Program,
  anchor: number | undefined,
  observations: readonly Observation[],
): Observation[] {
  const grants: Grant[] = [];
  const reservations = new Map<unknown, Grant>();
  const receipts = new Map<number, unknown>();
  let [added, reserved] = [0, 0];

  function judgeRequest(step: Step & Terms & { cost: number }, seen: Observation): Observation {
    const limit = readLimit(step, shape) as number;
    const { start } = getWindow(
      { ...shape, window: readWindow(step, shape) ?? shape.window },
      anchor,
      step.at,
    );
    const cost = step.kind === "burst" ? (seen.served as number) : seen.success ? step.cost : 0;
    const until = step.at + (step.kind === "reserve" ? step.hold * 1_000 : 0);
    const grant = { at: step.at, until, cost, name: `${step.plan} ${start}`, limit };
    grants.push(grant);
    if (seen.receipt !== undefined) {
      reservations.set(seen.receipt, grant);
      reserved += cost;
    }

    const used = grants.reduce((sum, other) => (other.until >= start ? sum + other.cost : sum), 0);
    const rejected = step.kind === "burst" ? 1 : step.cost;
    return {
      unpaid: Math.max(0, sumExcess(grants, reserved) - added),
      isWronglyRejected: cost < step.cost && used + rejected <= limit,
    };
  }

  return steps.map((step, index) => {
    const seen = observations[index] as Observation;
    if (step.kind === "reserve") {
      receipts.set(step.id, seen.receipt);
    }
    if (seen.duplicate === true) {
      return seen;
    }

    switch (step.kind) {
      case "limit":
      case "burst":
      case "reserve":
        return { ...seen, ...judgeRequest(step, seen) };
      case "settle": {
        const grant = reservations.get(receipts.get(step.id));
        if (grant !== undefined && seen.result === true) {
          Object.assign(grant, { cost: step.cost, until: Math.min(grant.until, step.at) });
        }
        return seen;
      }
      case "buy":
      case "topUp":
        added += Math.max(0, step.amount);
        if (readLimit(step, shape) !== undefined) {
          judgeRequest({ ...step, cost: 0 }, seen);
        }
        return seen;
      case "refund":
        added += step.cost;
        return seen;
      default:
        return seen;
    }
  });
}
