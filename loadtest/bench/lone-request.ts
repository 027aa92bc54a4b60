/**
 * The CPU time of a request that has its isolate to itself, including its background work. The Free plan limits that time,
 * and on a small site most visits start like this.
 */

import { setTimeout as sleep } from "node:timers/promises";
import { fail } from "../../cli/terminal/run.ts";
import { PREVIOUS_RELEASE } from "../tools/released.ts";
import { atMost, type Context, createOutcome, fixed, type Outcome, range, tabulate } from "./benchmark.ts";
import { readCpuNanoseconds } from "./cpu.ts";
import { summarize } from "./interleave.ts";
import { type Site, serveLimitedSite, serveObjects, servePlainSite } from "./lone-request-workers.ts";
import { withScope } from "./scope.ts";
import { SOURCE } from "./servers.ts";

const ENTRIES = ["onecount/core", "onecount"] as const;

/** A request's background work has ended after this time. */
const ROUND_MS = 30_500;
/** The sites take turns, so that their timers do not compete for a core. */
const STAGGER_MS = 150;

/** The goal, as a multiple of the previous release. */
const BEFORE = { commit: PREVIOUS_RELEASE, maxRatio: 1.05 };

export const bench = ({ rounds, progress, beside }: Context): Promise<Outcome> =>
  withScope(async (scope) => {
    const other = beside?.isRequested ? beside : undefined;
    const objects = await serveObjects(scope);
    const sites = new Map<string, Site>([["a plain Durable Object", await servePlainSite(scope, objects)]]);
    for (const entry of ENTRIES) {
      sites.set(entry, await serveLimitedSite(scope, objects, entry, SOURCE));
      if (other) {
        sites.set(`${entry} of ${other.name}`, await serveLimitedSite(scope, objects, entry, other.source));
      }
    }

    const measuredRounds = Math.ceil(rounds / 2);
    const figures = await Promise.all(
      Array.from(sites, async ([name, site], index) => {
        await sleep(index * STAGGER_MS);
        const times: number[] = [];
        for (let round = 0; round <= measuredRounds; round++) {
          times.push(await measureRequest(site, `10.0.${index}.${round % 256}`, scope.signal));
          progress(round / measuredRounds);
        }
        return { name, firstMs: times[0] as number, laterMs: summarize(times.slice(1)) };
      }),
    );

    const getMs = (wanted: string): number =>
      figures.find(({ name }) => name === wanted)?.laterMs.median ?? Number.NaN;
    const goals = (other?.name === BEFORE.commit ? ENTRIES : []).map((entry) =>
      atMost(
        `${entry}: at most ${BEFORE.maxRatio} times ${BEFORE.commit}`,
        getMs(entry) / getMs(`${entry} of ${BEFORE.commit}`),
        BEFORE.maxRatio,
      ),
    );
    const heading = `A lone request in workerd: ms of CPU time with its background work, medians and ranges of ${measuredRounds} rounds`;
    const table = tabulate(figures, {
      "": ({ name }) => name,
      "an isolate's first": ({ firstMs }) => fixed(firstMs),
      "a later one": ({ laterMs }) => `${fixed(laterMs.median)} (${range(laterMs.spread, fixed)})`,
    });
    return createOutcome([heading, table], { sites: figures }, goals);
  });

async function measureRequest({ url, pid }: Site, address: string, signal: AbortSignal): Promise<number> {
  const before = readCpuNanoseconds(pid);
  const response = await fetch(`${url}/api/items`, { headers: { "CF-Connecting-IP": address } });
  const text = await response.text();
  if (!response.ok) {
    fail(`a lone request got the status ${response.status}: ${text}`);
  }

  await sleep(ROUND_MS, undefined, { signal });
  return (readCpuNanoseconds(pid) - before) / 1e6;
}
