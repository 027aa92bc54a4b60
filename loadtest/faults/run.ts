/** One run: starts a cluster, sends load while the plan's faults happen, lets the cluster recover, and checks the history. */
import { randomUUID } from "node:crypto";
import { checkHistory, type Violation } from "../../cli/probe/checker.ts";
import { type Disruption, formatTime, type History } from "../../cli/probe/history.ts";
import { seededRandom, seedFor } from "../../simulation/tools/random.ts";
import { withScope } from "../bench/scope.ts";
import { until } from "../tools/until.ts";
import { BEHAVIORS, Client } from "./clients.ts";
import { INJECTORS } from "./inject.ts";
import { Member, type Program } from "./member.ts";
import type { Plan } from "./plan.ts";

/** workerd's time until it moves the objects of a lost member. */
const TAKEOVER_MS = 20_000;
/** The load goes on for this long after the last takeover. It is more than the window of the short rules. */
const RECOVERY_MS = 11_000;
/** Usage appears after about 20 s. A busy machine and retries after an outage get more time. */
const USAGE_DELAY_MS = 20_000;
const USAGE_TIMEOUT_MS = 90_000;

export interface Setup {
  readonly bucketPort: number;
  readonly current: Program;
  /** The program before an upgrade. */
  readonly previous: Program;
}

export interface RunResult {
  readonly history: History;
  readonly violations: readonly Violation[];
  /** What the processes printed. */
  readonly output: readonly string[];
}

export const runPlan = (plan: Plan, { bucketPort, current, previous }: Setup): Promise<RunResult> =>
  withScope(async (scope) => {
    const startedAt = performance.now();
    const clock = (): number => performance.now() - startedAt;
    const waitUnless = (signal: AbortSignal) => (ms: number) => until(performance.now() + ms, signal);
    const wait = waitUnless(scope.signal);
    const disruptions: Disruption[] = [];
    const output: string[] = [];

    const isUpgrade = plan.faults[0]?.kind === "upgrade";
    const prefix = randomUUID();
    const members: Member[] = [];
    for (const name of "abcd".slice(0, plan.size)) {
      members.push(
        await Member.create(scope, {
          name,
          program: isUpgrade ? previous : current,
          bucketPort,
          prefix,
          timeDivisor: plan.timeDivisor,
          hasLinks: true,
          onOutput: (isolate, line) => output.push(`${formatTime(clock())} ${isolate} ${line}`),
          onExit: (isolate, reason) =>
            disruptions.push({
              at: clock(),
              description: `${isolate} ended: ${reason}`,
              endedIsolate: isolate,
            }),
        }),
      );
    }
    // A member that has lost its lease exits, some time after the fault. It is restarted between the steps of the run.
    const restartLost = (): Promise<unknown> => Promise.all(members.map((member) => member.ensureRunning()));
    const clients = BEHAVIORS.map(
      (behavior, index) =>
        new Client(behavior, `192.0.2.${index + 1}`, seededRandom(seedFor(plan.seed, `client ${index}`)), {
          plan,
          members,
          clock,
        }),
    );

    const loadEnd = new AbortController();
    const load = Promise.all([
      ...clients.map((client) => client.sendLoad(waitUnless(loadEnd.signal), loadEnd.signal)),
      ...clients
        .filter(({ behavior }) => behavior.isBanned)
        .map((client) => wait(plan.banAfterMs).then(() => client.ban())),
    ]);
    try {
      for (const fault of plan.faults) {
        await wait(fault.afterMs);
        await restartLost();
        scope.signal.throwIfAborted();
        const affected = fault.members.map((index) => members[index] as Member);
        disruptions.push({
          at: clock(),
          description: `${fault.kind} of ${affected.map(({ name }) => name).join(", ")}`,
        });
        await INJECTORS[fault.kind]({ fault, members: affected, current, wait });
        disruptions.push({ at: clock(), description: `end of ${fault.kind}` });
        await restartLost();
      }
      await wait(TAKEOVER_MS / plan.timeDivisor);
      await restartLost();
      await wait(RECOVERY_MS);
    } finally {
      loadEnd.abort();
      await load;
    }
    await restartLost();
    await Promise.all(
      clients.filter(({ behavior }) => behavior.usesWholeQuota).map((client) => client.useWholeQuota()),
    );

    const deadline = clock() + USAGE_TIMEOUT_MS;
    for (await wait(USAGE_DELAY_MS); ; await wait(5_000)) {
      scope.signal.throwIfAborted();
      await restartLost();
      const failures = await Promise.all(clients.map((client) => client.readUsage()));
      const history = {
        clients: clients.map((client) => client.history),
        disruptions,
      };
      const unreported = history.clients.flatMap((client, index): Violation[] =>
        failures[index] === undefined
          ? []
          : [{ check: "usage", client, description: `no complete report: ${failures[index]}` }],
      );
      const violations = [...checkHistory(history), ...unreported];
      if (clock() > deadline || !violations.some(({ check }) => check === "usage")) {
        return { history, violations, output };
      }
    }
  });
