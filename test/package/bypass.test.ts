/**
 * By changing its request, a client can neither get more work done than its limit allows, nor harm another client.
 * "The bypass test" in test/README.md explains how to add a case.
 */
import { afterAll, afterEach, beforeAll, describe, expect, it } from "vitest";
import { seededRandom, seedFor } from "../../simulation/tools/random.ts";
import { type Case, toRawRequest } from "./bypass/case.ts";
import { Checks } from "./bypass/checks.ts";
import { type Deployment, deploy, type Setup } from "./bypass/deployment.ts";
import { findLoginProgram, findPrograms, type Program } from "./bypass/programs.ts";
import type { RawRequest } from "./bypass/raw-request.ts";
import { READING_CASES } from "./bypass/reading-cases.ts";
import { LOGIN_BATCH_CASES, SAMPLE_CASES, WITHOUT_CLIENTS } from "./bypass/sample-cases.ts";
import { varyRequest } from "./bypass/variations.ts";

const SEED = Number(process.env.SEED ?? 1);
const COMBINATIONS = Number(process.env.COMBINATIONS ?? 20);
/** The check of a fresh client is the slowest. By default, the samples get it only with an embedded limiter. */
const SAMPLES_FRESH: readonly Setup[] | undefined = process.env.COMBINATIONS ? undefined : ["embedded"];
const TIMEOUT_MS = 180_000 + 400 * COMBINATIONS;
const PROGRAMS = findPrograms();

function describeCase(title: string, program: Program, testCase: Case, freshSetups?: readonly Setup[]): void {
  const { embeddedOnly, withoutBan, getsIpAllowance, waitsForSlots, bystanderKey, honest } = testCase;
  const setups: Setup[] = embeddedOnly ? ["embedded"] : ["embedded", "connectLimiter"];

  describe(title, { timeout: TIMEOUT_MS }, () => {
    let deployment: Deployment;
    beforeAll(async () => {
      deployment = await deploy(program, testCase);
    });
    afterEach(({ task }) => {
      if (task.result?.state === "fail") {
        console.log([`SEED=${SEED} COMBINATIONS=${COMBINATIONS}`, ...deployment.logs.slice(-10)].join("\n"));
      }
      expect(deployment.logs.filter((line) => /limiter-fault|bad-config/.test(line))).toEqual([]);
    });
    afterAll(() => deployment?.stop());

    for (const setup of setups) {
      const start = (): Checks => new Checks(deployment.getSite(setup), testCase);
      const vary = (state: string): RawRequest[] =>
        varyRequest(
          toRawRequest(testCase.request),
          seededRandom(seedFor(SEED, title + setup + state)),
          COMBINATIONS,
        );

      if (bystanderKey) {
        it(`leaves a named bystander untouched (${setup})`, () => start().checkNamedBystander());
      }
      if (honest) {
        it(`serves an honest client (${setup})`, () => start().checkHonest());
      }
      it(`does no work for a limited client (${setup})`, () => start().checkLimited(vary("limited")));
      if (!withoutBan) {
        it(`does no work for a banned client (${setup})`, () => start().checkBanned(vary("banned")));
      }
      if ((freshSetups ?? setups).includes(setup) && !getsIpAllowance && !waitsForSlots) {
        it(`keeps a fresh client within its limit (${setup})`, () => start().checkFresh(vary("fresh")));
      }
    }
  });
}

it("every complete sample and example has a case in bypass/sample-cases.ts", () => {
  expect([...Object.keys(SAMPLE_CASES), ...Object.keys(WITHOUT_CLIENTS)].sort()).toEqual(
    [...PROGRAMS.keys()].sort(),
  );
});

for (const [name, program] of PROGRAMS) {
  for (const testCase of [SAMPLE_CASES[name] ?? []].flat()) {
    describeCase(`${name}, rule ${testCase.rule}`, program, testCase, SAMPLES_FRESH);
  }
}

for (const testCase of LOGIN_BATCH_CASES) {
  describeCase(`attempt in a batch, rule ${testCase.rule}`, findLoginProgram(), testCase);
}

for (const [name, { code, ...testCase }] of Object.entries(READING_CASES)) {
  describeCase(`request reading: ${name}`, { main: "index.js", files: { "index.js": code } }, testCase);
}
