/**
 * The samples and examples of the user docs of version 0.12.0 compile against the packed package, and respond as they do
 * with the package of 0.12.0. The pages, and their cases of the bypass test, come from the Git history.
 */
import { cpSync, globSync, readFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { pathToFileURL } from "node:url";
import { afterAll, beforeAll, describe, expect, inject, it, onTestFinished } from "vitest";
import { findCodeBlocks, isContributorPage, isGenerated, listPages } from "../../scripts/markdown.ts";
import { KEEP_ALIVE, sendOnWire } from "../cluster/wire.ts";
import type { Workers } from "../cluster/workers.ts";
import { type Case, toRawRequest } from "./bypass/case.ts";
import { deploy, type Setup, type Site } from "./bypass/deployment.ts";
import type { Program } from "./bypass/programs.ts";
import { compile, tsc } from "./compile.ts";
import { findHoverExamples, HOVER_FILES } from "./hover-examples.ts";
import { buildReleasedPackage, installReleasedPackage, RELEASED_SOURCE } from "./released-package.ts";
import { listRoutes, requestRoute, runSamples } from "./sample-workers.ts";
import { explainNotRunnable, findSamples, needsOwnProject, PROJECT_FILES, type Sample } from "./samples.ts";
import { createProject } from "./tools.ts";

/** The folder for the projects that use the package of 0.12.0. */
const BEFORE = "released-samples";
const CLIENT_IP = "192.0.2.1";
/** The times in a response. They are compared too, unless a case needs a running clock. */
const TIMES = /(?<=;t=|retry-after: |until )[\dT:.-]+/g;

async function readRelease(source: string) {
  const load = (file: string) =>
    import(/* @vite-ignore */ pathToFileURL(join(source, "test/package/bypass", file)).href);
  const programs: ReadonlyMap<string, Program> = (await load("programs.ts")).findPrograms();
  const cases: Readonly<Record<string, Case | Case[]>> = (await load("sample-cases.ts")).SAMPLE_CASES;

  const pages = listPages(source)
    .filter((page) => !isContributorPage(page))
    .map((page) => ({ page, text: readFileSync(join(source, page), "utf8") }));
  return {
    source,
    generatedBlocks: pages
      .flatMap(({ text }) => findCodeBlocks(text).filter(isGenerated))
      .map(({ code }) => code.trim()),
    samples: pages.flatMap(({ page, text }) => findSamples(page, text)),
    cases: [...programs].flatMap(([name, program]) =>
      [cases[name] ?? []].flat().map((testCase) => ({ name, program, testCase })),
    ),
  };
}

const release = RELEASED_SOURCE === undefined ? undefined : await readRelease(RELEASED_SOURCE);
const { source = "", generatedBlocks = [], samples = [], cases = [] } = release ?? {};

const COMPILED = samples.filter((sample) => !needsOwnProject(sample));

const writeProject = (name: string, modules: readonly Sample[]): string =>
  createProject(name, {
    ...PROJECT_FILES,
    ...HOVER_FILES,
    ...Object.fromEntries(modules.map(({ file, code }) => [file, code])),
  });

/** Writes a response as text, without the headers that differ between two runs. */
function formatResponse(status: number, headers: Iterable<[string, unknown]>, body: string): string {
  const lines = [...headers].filter(([name]) => name !== "date").map(([name, value]) => `${name}: ${value}`);
  return [status, ...lines.sort(), body].join("\n");
}

/** The client uses up its limit and is rejected, a bystander is served, and then the client is banned. */
async function recordResponses(site: Site, testCase: Case): Promise<readonly string[]> {
  const { request, bystander, allowed, key, withoutBan, runsClock } = testCase;
  const send = async (fields: Case["request"], ip: string): Promise<string> => {
    const raw = toRawRequest(fields);
    // An accepted WebSocket has to stay open, because it occupies a slot.
    if (fields?.headers?.Upgrade !== undefined) {
      return `${(await site.send(raw, ip)).status}`;
    }

    const { status, headers, body } = await sendOnWire(site.url + raw.target, {
      method: raw.method,
      headers: {
        ...fields?.headers,
        Host: raw.host,
        "CF-Connecting-IP": ip,
        "Content-Length": raw.body.length,
      },
      body: raw.body,
      agent: KEEP_ALIVE,
    });
    const response = formatResponse(status, Object.entries(headers), body.toString());
    return runsClock ? response.replace(TIMES, "TIME") : response;
  };

  const responses: string[] = [];
  await site.restart("limited");
  while (responses.length <= allowed) {
    responses.push(await send(request, CLIENT_IP));
  }
  responses.push(await send({ ...request, ...bystander }, "198.51.100.1"));

  if (!withoutBan) {
    await site.restart("banned");
    await site.call("block", key, ["1h"], CLIENT_IP);
    responses.push(await send(request, CLIENT_IP));
  }
  return responses;
}

describe.skipIf(release === undefined)("the user docs of 0.12.0", () => {
  beforeAll(() => void installReleasedPackage(BEFORE), 180_000);

  it("have samples that compile, including the generated ones of the TypeScript reference", () => {
    const generated = findHoverExamples(buildReleasedPackage()).filter(({ shown }) =>
      generatedBlocks.includes(shown),
    );
    expect([COMPILED.length, new Set(generated.map(({ shown }) => shown)).size, cases.length]).toEqual([
      68, 20, 48,
    ]);
    expect(tsc(writeProject("released-types", [...COMPILED, ...generated]))).toBe("");
  });

  // `npm run integrations` installs the packages of that example, and compiles it.
  it("have examples that compile", () => {
    const folders = globSync("examples/*/tsconfig.json", { cwd: source })
      .map(dirname)
      .filter((example) => basename(example) !== "integrations")
      .map((example) => {
        const folder = join(inject("projects"), "released-examples", basename(example));
        cpSync(join(source, example), folder, { recursive: true });
        return folder;
      });
    expect(folders).toHaveLength(9);
    expect(folders.map((folder) => compile(folder, folders)).join("")).toBe("");
  });

  for (const { name, program, testCase } of cases) {
    it(`${name} responds as before, under the rule ${testCase.rule}`, async () => {
      const isConnected = program.files[program.main]?.includes("connectLimiter()") === true;
      const setup: Setup = isConnected ? "connectLimiter" : "embedded";
      const asWritten = isConnected
        ? testCase
        : { ...testCase, embeddedOnly: "the sample has its own limiter" };
      const [before, now] = await Promise.all([
        deploy(program, asWritten, BEFORE),
        deploy(program, asWritten),
      ]);
      onTestFinished(async () => void (await Promise.all([before.stop(), now.stop()])));

      const [expected, actual] = await Promise.all([
        recordResponses(before.getSite(setup), testCase),
        recordResponses(now.getSite(setup), testCase),
      ]);
      expect(actual).toEqual(expected);

      // Two Workers that are broken in the same way must not pass.
      const statuses = expected.map((response) => Number.parseInt(response, 10));
      expect(statuses[testCase.allowed]).not.toBe(statuses[0]);
      expect(now.logs.filter((line) => /limiter-fault|bad-config/.test(line))).toEqual([]);
    });
  }

  describe("have other samples that run", () => {
    const mains = new Set(cases.map(({ program }) => program.main));
    const others = samples.filter(
      (sample) => explainNotRunnable(sample) === undefined && !mains.has(sample.file),
    );
    const output: string[] = [];
    let before: Workers;
    let now: Workers;

    const start = (name: string): Promise<Workers> =>
      runSamples(writeProject(name, COMPILED), others, (line) => output.push(line));

    beforeAll(async () => {
      before = await start(`${BEFORE}/others`);
      now = await start("released-others");
    }, 300_000);
    afterAll(() => Promise.all([before?.stop(), now?.stop()]));

    it.each(others)("$location starts, and responds as before", async (sample) => {
      const read = async (response: Response): Promise<string> =>
        formatResponse(
          response.status,
          response.headers,
          (await response.text()).replaceAll(new URL(response.url).host, "HOST"),
        );
      for (const route of listRoutes(sample)) {
        const expected = await read(await requestRoute(before, sample, route));
        expect(await read(await requestRoute(now, sample, route))).toBe(expected);
      }
      expect(output.filter((line) => /bad-config|misplaced-limiter|Uncaught/.test(line))).toEqual([]);
    });
  });
});
