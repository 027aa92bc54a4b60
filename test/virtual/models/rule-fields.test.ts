/**
 * Crosses each field of a rule with each way in, in new isolates and in a connected one. A call has to give the
 * middleware's result, or report the field, or differ in a way that `front-ends.ts` lists.
 */
import { isDeepStrictEqual } from "node:util";
import { expect, it } from "vitest";
import { RULE_FIELDS } from "../../../shared/rules/parsing/rule-fields.ts";
import { sum } from "../../../simulation/tools/statistics.ts";
import { FIELD_DIFFERENCES } from "../../../worker/operations/front-ends.ts";
import { isFull } from "../../length.ts";
import { deploy, MINUTE, type Rules, SECOND } from "../support/deployment.ts";
import { ADMIN_TOKEN, createFrontEnds } from "../support/front-ends.ts";
import { CASES, type Case } from "./rule-fields/cases.ts";
import { createWorker, type Result, sendToMiddleware, WAYS, type Way } from "./rule-fields/ways.ts";

type State = "new" | "connected";

interface Run {
  readonly results: readonly Result[];
  readonly observed: unknown;
  /** The logged problems and the errors. */
  readonly reports: readonly string[];
}

async function run(
  { rule, steps, observes, fault }: Case,
  set: object | undefined,
  send: Way["send"],
  state: State,
): Promise<Run> {
  const warnings: Request[] = [];
  const site = await deploy({
    worker: createWorker,
    rules: { api: { match: { path: "/api/*" }, limit: 2, window: "1h", ...rule, ...set } } as Rules,
    env: { ADMIN_TOKEN, WARN_URL: "https://hooks.example/", WARN_SECRET: `whsec_${btoa(ADMIN_TOKEN)}` },
    fetch: (request) => new Response(`${warnings.push(request)}`),
    start: "2027-01-05T10:50:00Z",
  });
  let isolate = site.startIsolate();
  fault?.(site);
  const errors: string[] = [];
  const results: Result[] = [];
  const listOwnerCalls = () => site.network.calls({ from: "isolate", to: "owner" });
  const callsOwner: boolean[] = [];
  for (const step of steps) {
    await site.advance(step.afterMs ?? 0);
    if (state === "connected") {
      isolate.worker.handle = () => new Response();
      await isolate.fetch("/");
      await site.advance(SECOND / 10);
    } else if (results.length > 0) {
      isolate = site.startIsolate();
    }
    const callsBefore = listOwnerCalls().length;
    results.push(await send(isolate, step).catch((error) => `error ${errors.push(error.message)}`));
    await site.advance(SECOND / 10);
    callsOwner.push(listOwnerCalls().length > callsBefore);
  }
  const owners = new Set(listOwnerCalls().map(({ to }) => to)).size;
  if (observes !== undefined) {
    await site.advance(2 * MINUTE);
  }
  const { fetchApi, http } = createFrontEnds(() => site.startIsolate());
  const observers = {
    "owner calls": () => callsOwner,
    samples: () => callsOwner.includes(true),
    owners: () => owners,
    warnings: () => warnings.length,
    names: () => Promise.all(warnings.map(async (warning) => (await warning.text()).includes('"key=acme'))),
    metrics: async () => {
      const lines = (await (await fetchApi("/metrics")).text()).matchAll(
        /^onecount_decisions_total.*"api\.candidate".* (\d+)$/gm,
      );
      return sum(Array.from(lines, ([, count]) => Number(count)));
    },
    usage: async () =>
      (await http("usage?rule=api")).usage?.map(({ allowed, rejected }: Record<string, number>) => [
        allowed,
        rejected,
      ]),
  };
  const observed = observes && (await observers[observes]());
  return {
    results,
    observed,
    reports: [...site.logs("ineffective-call").map(({ problem }) => `${problem}`), ...errors],
  };
}

function isSame(expected: Run, actual: Run): boolean {
  const agrees = (result: Result, at: number): boolean =>
    result === expected.results[at] || (result === "rejected" && typeof expected.results[at] === "number");
  return actual.results.every(agrees) && isDeepStrictEqual(actual.observed, expected.observed);
}

const isReported = (field: string, { reports }: Run): boolean =>
  reports.some(
    (text) => text.startsWith(`${field} does not apply`) || text.includes("is a concurrency limit"),
  );

const FIELDS = Object.keys(RULE_FIELDS).filter((field) => field !== "name") as (keyof typeof CASES)[];

/** `npm test` runs one way for each of the pipeline's two branches, in a connected isolate. */
const ways = Object.entries(WAYS).filter(([name]) => isFull || name === "limit" || name === "reserve");

it.each(FIELDS)("%s applies to each way in, or is reported, or is a listed difference", async (field) => {
  expect(CASES[field], "add a case to rule-fields/cases.ts").toBeDefined();
  const failures: string[] = [];
  const needsListing = new Map<string, boolean>();
  for (const testCase of CASES[field]) {
    const { set, otherwise, subject = field } = testCase;
    const listed = FIELD_DIFFERENCES.filter(({ subjects }) => subjects.includes(subject)).flatMap(
      ({ ways }) => ways,
    );
    for (const name of listed) {
      needsListing.set(`${subject}, ${name}`, needsListing.get(`${subject}, ${name}`) ?? false);
    }
    let dependsOnField = false;
    for (const state of isFull ? (["connected", "new"] as const) : (["connected"] as const)) {
      const expected = await run(testCase, set, sendToMiddleware, state);
      dependsOnField ||= !isSame(expected, await run(testCase, otherwise, sendToMiddleware, state));
      for (const [name, way] of ways) {
        const actual = await run(testCase, set, way.send, state);
        if (isSame(expected, actual) || isReported(field, actual)) {
          continue;
        }
        const excuses = listed.filter((one) => one === "any" || way.names.includes(one));
        for (const excuse of excuses) {
          needsListing.set(`${subject}, ${excuse}`, true);
        }
        if (excuses.length === 0) {
          failures.push(
            `${JSON.stringify(set)}, ${name}, ${state}: ${JSON.stringify(actual)} instead of ${JSON.stringify(expected)}`,
          );
        }
      }
    }
    if (!dependsOnField) {
      failures.push(`${JSON.stringify(set)} does not change the middleware's result`);
    }
  }
  for (const [entry, isNeeded] of needsListing) {
    if (isFull && !isNeeded) {
      failures.push(`${entry} no longer differs`);
    }
  }
  expect(failures).toEqual([]);
});
