/** The demo scenario: POPs first count a client locally, then one POP claims it, and then all POPs ask its owner. */
import { check } from "k6";
import type { Options } from "k6/options";
import {
  getClientAddress,
  getPop,
  type LimiterResponse,
  POPS,
  type Run,
  readPlan,
  send,
  setup,
  withCommonThresholds,
} from "./lib.ts";

export { setup };

const { limit, threshold, bound } = readPlan("demo");
/** The time for the claim to reach every POP. It is three times the longest round trip. */
const ANNOUNCED_MS = 1_000;

export const options: Options = {
  discardResponseBodies: true,
  scenarios: { demo: { executor: "shared-iterations", maxDuration: "1m" } },
  thresholds: withCommonThresholds({
    checks: ["rate==1"],
    admitted: [`count<=${bound}`, `count==${limit}`],
  }),
};

const joinDecisions = (seen: readonly LimiterResponse[]): string =>
  seen.map(({ decision }) => decision).join(" ");

export default async function (run: Run): Promise<void> {
  if (POPS.length < 2) {
    throw new Error("this script needs at least two POPs");
  }
  const client = getClientAddress(run, 0);
  const [home, other] = [getPop(0), getPop(1)];
  const sendTo = (pop: { name: string; url: string }): Promise<LimiterResponse> => send("demo", pop, client);

  const local: LimiterResponse[] = [];
  for (let number = 1; number < threshold; number += 1) {
    local.push(await sendTo(home));
  }
  for (let number = 2; number < threshold; number += 1) {
    local.push(await sendTo(other));
  }
  check(joinDecisions(local), {
    [`1. ${threshold - 1} at ${home.name} and ${threshold - 2} at ${other.name} are counted locally`]: (
      seen,
    ) => seen === local.map(() => "credit").join(" "),
  });

  check(await sendTo(home), {
    [`2. request ${threshold} at ${home.name} claims the client without waiting`]: ({ decision }) =>
      decision === "credit",
  });

  await new Promise<void>((resolve) => setTimeout(resolve, ANNOUNCED_MS));
  let sent = local.length + 1;
  // The first POP still holds the rest of its local allowance, which the owner has approved as a lease.
  for (const pop of POPS.slice(1)) {
    if (sent >= limit) {
      break;
    }
    check(await sendTo(pop), {
      [`3. ${pop.name} asks the owner`]: ({ status, decision }) => status === 200 && decision === "owner",
    });
    sent += 1;
  }

  // Use the remaining quota at any POP. Afterwards, every POP must reject the client.
  for (; sent < limit; sent += 1) {
    check(await sendTo(getPop(sent)), { "all of the quota can be used": ({ status }) => status === 200 });
  }
  for (const pop of POPS) {
    check(await sendTo(pop), { [`then ${pop.name} rejects`]: ({ status }) => status === 429 });
  }
}
