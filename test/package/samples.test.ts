/**
 * Compiles every code sample of the documentation against the packed package, and runs the complete ones in workerd.
 * guides.test.ts also checks that the guides' Workers behave as their pages describe.
 */
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, inject, it } from "vitest";
import type { Workers } from "../cluster/workers.ts";
import { tsc } from "./compile.ts";
import { readRepositoryFile } from "./docs.ts";
import { findHoverExamples, HOVER_FILES } from "./hover-examples.ts";
import { listRoutes, requestRoute, runSamples } from "./sample-workers.ts";
import {
  explainNotRunnable,
  findAllSamples,
  findSamples,
  needsOwnProject,
  PROJECT_FILES,
  type Sample,
} from "./samples.ts";
import { createProject } from "./tools.ts";

const SAMPLES = findAllSamples();
const QUOTED = SAMPLES.filter(({ source }) => source !== undefined);
const COMPILED = SAMPLES.filter((sample) => !needsOwnProject(sample));
const HOVER_EXAMPLES = findHoverExamples(join(inject("projects"), "node_modules/onecount"));
const RUNNABLE = SAMPLES.filter((sample) => explainNotRunnable(sample) === undefined);

/** Each of these has one mistake. They show that the compiler reads the samples, the package's types and `strict`. */
const MISTAKES = findSamples(
  "mistakes.md",
  [
    '```ts\nimport { createLimiter } from "onecount";\ncreateLimiter({ rules: { a: { limit: true, window: "1m" } } });\n```',
    "```js\nexport const double = (value) => value * 2;\n```",
    "<!-- sample\ndeclare const id: string | undefined;\n-->\n```ts\nid.trim();\n```",
  ].join("\n\n"),
);

let project: string;
beforeAll(() => {
  const modules = [...COMPILED, ...HOVER_EXAMPLES, ...MISTAKES].map(({ file, code }) => [file, code]);
  project = createProject("samples", { ...PROJECT_FILES, ...HOVER_FILES, ...Object.fromEntries(modules) });
});

describe("under `strict`", () => {
  let errors: string[];
  beforeAll(() => {
    errors = tsc(project, "--pretty", "false")
      .split(/\n(?=\S)/)
      .filter((error) => error !== "");
  });
  const isAbout = (error: string, { file }: Sample): boolean => error.startsWith(`${file}(`);

  it.each(COMPILED.map((sample) => [sample.location, sample] as const))("%s compiles", (_place, sample) => {
    expect(errors.filter((error) => isAbout(error, sample))).toEqual([]);
  });

  it("the examples that editors show on hover compile", () => {
    expect(HOVER_EXAMPLES.length).toBeGreaterThan(100);
    const failures = HOVER_EXAMPLES.flatMap((sample) =>
      errors.filter((error) => isAbout(error, sample)).map((error) => `${sample.shown}\n${error}`),
    );
    expect(failures, "hover-examples.ts declares the names that an example may use").toEqual([]);
  });

  it("the compiler finds each deliberate mistake, and no error outside the samples", () => {
    expect(COMPILED.length).toBeGreaterThan(30);
    expect(MISTAKES.map((sample) => errors.some((error) => isAbout(error, sample)))).toEqual([
      true,
      true,
      true,
    ]);
    const all = [...COMPILED, ...HOVER_EXAMPLES, ...MISTAKES];
    expect(errors.filter((error) => !all.some((sample) => isAbout(error, sample)))).toEqual([]);
  });
});

it("a sample that quotes a file has that file's lines, in the same order", () => {
  const splitLines = (code: string): string[] => code.split("\n").map((line) => line.trim());
  const differences = QUOTED.flatMap(({ location, shown, source = "" }) => {
    const original = splitLines(readRepositoryFile(source));
    let next = 0;
    return splitLines(shown)
      .filter((line) => line !== "" && !line.startsWith("//"))
      .filter((line) => {
        const found = original.indexOf(line, next);
        if (found !== -1) {
          next = found + 1;
        }
        return found === -1;
      })
      .map((line) => `${location}: ${source} does not have: ${line}`);
  });
  expect(differences).toEqual([]);
});

describe("in workerd", () => {
  const output: string[] = [];
  let workers: Workers;

  beforeAll(async () => {
    workers = await runSamples(project, RUNNABLE, (line) => output.push(line));
  }, 300_000);
  afterAll(() => workers?.stop());

  for (const sample of SAMPLES) {
    const reason = explainNotRunnable(sample);
    if (reason !== undefined) {
      it.skip(`${sample.location} cannot run by itself: ${reason}`, () => undefined);
      continue;
    }
    it(`${sample.location} starts, and none of its routes fails`, async () => {
      for (const route of listRoutes(sample)) {
        const response = await requestRoute(workers, sample, route);
        const described = `${route.join(" ")}: ${await response.text()}\n${output.slice(-10).join("\n")}`;
        expect(response.status, described).toBeLessThan(500);
      }
    });
  }

  it("no sample logs a configuration error, or a warning about where its rules apply", () => {
    expect(output.filter((line) => /bad-config|misplaced-limiter|Uncaught/.test(line))).toEqual([]);
  });
});
