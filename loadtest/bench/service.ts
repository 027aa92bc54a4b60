/** What the service binding costs in workerd, compared with a limiter in the application's own Worker. */
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { median } from "../../simulation/tools/statistics.ts";
import { bundleProject, initProject, installPackage, readConfig } from "../tools/user-project.ts";
import { type Context, createOutcome, type Outcome, range, tabulate } from "./benchmark.ts";
import { summarize } from "./interleave.ts";
import { withScope } from "./scope.ts";
import { measureStartup, type StartupSample } from "./startup-process.ts";

const SIZE = { copies: 8, laterRequests: 2_000 };

const createHandler = (decision: string): string => `export default {
  async fetch(request, env) {
    const key = request.headers.get("CF-Connecting-IP");
    return new Response("hello\\n", { status: (${decision}).success ? 200 : 429 });
  },
};`;

const IN_WORKER = `import { createLimiter } from "onecount/core";
export { KeyOwner } from "onecount/core";
const limiter = createLimiter();
${createHandler('await limiter.limit("api", key, { request })')}`;

const SERVICE = `import { createLimiter } from "onecount";
import { serveLimiter } from "onecount/service";
export { KeyOwner } from "onecount";
const limiter = createLimiter();
export const RateLimiter = serveLimiter(limiter);
export default limiter.protect({ fetch: () => new Response(null, { status: 404 }) }, []);`;

const EMPTY_SERVICE = `import { WorkerEntrypoint } from "cloudflare:workers";
export class RateLimiter extends WorkerEntrypoint { limit() { return { success: true }; } }
export default {};`;

const CALLER = createHandler('await env.LIMITER.limit({ rule: "api", key, ip: key })');

const CLIENT = `import { connectLimiter } from "onecount/service";
export default connectLimiter().protect({ fetch: () => new Response("hello\\n") });`;

/** `protect` through the client may cost this many times the CPU time of a bare call. */
const CLIENT_RATIO_MAX = 1.3;

export const bench = ({ rounds, progress }: Context): Promise<Outcome> =>
  withScope(async (scope) => {
    const folder = await scope.folder();
    await installPackage(folder);
    const project = await initProject(folder, "project");
    const config = await readConfig(project);
    const vars = {
      ...config.vars,
      RULES: { api: { match: { path: "/**" }, limit: 100, window: "1m" } },
      KEY_SECRET: "the secret of a benchmark, of a usual length",
    };
    const write = async (name: string, code: string): Promise<string> => {
      await writeFile(join(folder, name), code);
      return join(folder, name);
    };
    const bundle = async (name: string, code: string): Promise<string> => {
      await writeFile(join(project, config.main), code);
      return (await bundleProject(project, join(folder, name))).file;
    };
    const service = await bundle("service", SERVICE);
    const workers = [
      { name: "no limiter", file: await write("empty.js", createHandler("{ success: true }")) },
      { name: "limiter.limit in the application", file: await bundle("in-worker", IN_WORKER) },
      { name: "LIMITER.limit", file: service, caller: CALLER },
      {
        name: "protect from connectLimiter",
        file: service,
        caller: await readFile(await bundle("client", CLIENT), "utf8"),
      },
      { name: "a binding to an empty method", file: await write("rpc.js", EMPTY_SERVICE), caller: CALLER },
    ].map((worker) => ({ ...worker, vars, objects: "shared" as const, samples: [] as StartupSample[] }));
    const setup = {
      objectsFile: service,
      compatibilityDate: config.compatibility_date,
      compatibilityFlags: config.compatibility_flags ?? [],
    };
    for (let round = 1; round <= rounds; round++) {
      for (const worker of workers) {
        worker.samples.push(await measureStartup(setup, worker, SIZE));
      }
      progress(round / rounds);
    }
    const baseline = workers[0]?.samples ?? [];
    const figures = workers.slice(1).map(({ name, samples }) => {
      const getAdded = (read: (sample: StartupSample) => number) =>
        summarize(samples.map((sample) => read(sample) - median(baseline.map(read))));
      return {
        name,
        callMs: getAdded(({ laterRequestMs }) => laterRequestMs),
        startMs: getAdded(({ loadMs, firstRequestMs }) => loadMs + firstRequestMs),
      };
    });
    const format = (figure: ReturnType<typeof summarize>, digits: number): string =>
      `${figure.median.toFixed(digits)} (${range(figure.spread, (value) => value.toFixed(digits))})`;
    const table = tabulate(figures, {
      "": ({ name }) => name,
      "a call": ({ callMs }) => format(callMs, 2),
      "loading and the first call": ({ startMs }) => format(startMs, 0),
    });
    const heading = `The service binding in workerd: ms of CPU time beyond an empty Worker, medians and ranges of ${rounds} rounds`;
    const getCallMs = (wanted: string): number =>
      figures.find(({ name }) => name === wanted)?.callMs.median ?? Number.NaN;
    const ratio = getCallMs("protect from connectLimiter") / getCallMs("LIMITER.limit");
    const text = `protect from connectLimiter costs at most ${CLIENT_RATIO_MAX} times LIMITER.limit`;
    return createOutcome([heading, table], { workers: figures }, [
      { text, actual: ratio, met: ratio <= CLIENT_RATIO_MAX },
    ]);
  });
