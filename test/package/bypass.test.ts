/**
 * A client that is at its limit or banned cannot get the protected work done by changing its request.
 * "The bypass test" in test/README.md explains how to add a case.
 */
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { seededRandom, seedFor } from "../../simulation/tools/random.ts";
import { type Case, toRawRequest } from "./bypass/case.ts";
import { type Deployment, deploy, type Exchange, type Setup, type Site } from "./bypass/deployment.ts";
import { findPrograms, type Program } from "./bypass/programs.ts";
import type { RawRequest } from "./bypass/raw-request.ts";
import { READING_CASES } from "./bypass/reading-cases.ts";
import { SAMPLE_CASES, WITHOUT_CLIENTS } from "./bypass/sample-cases.ts";
import { varyRequest } from "./bypass/variations.ts";

const SEED = Number(process.env.SEED ?? 1);
const COMBINATIONS = Number(process.env.COMBINATIONS ?? 20);
const CLIENT_IP = "192.0.2.1";
const BYSTANDER_IP = "198.51.100.1";
const PARALLEL_REQUESTS = 8;
const PROGRAMS = findPrograms();

type State = "limited" | "banned";

/** True if a browser could have sent the request as a preflight. */
function isRealPreflight({ method, headers, body }: RawRequest): boolean {
  const names = headers.map(([name]) => name.toLowerCase());
  return (
    method === "OPTIONS" &&
    body === "" &&
    names.includes("access-control-request-method") &&
    !names.some((name) => ["cookie", "authorization", "upgrade"].includes(name))
  );
}

const formatExchange = ({ request, status }: Exchange): string =>
  `${status} for ${JSON.stringify(request, (_name, value) => (value.length > 120 ? `${value.slice(0, 80)}…${value.slice(-40)}` : value))}`;

async function checkSite(site: Site, testCase: Case, state: State, seed: number): Promise<void> {
  const { allowed, key, keepsIp, bystander, servesPreflights } = testCase;
  const ordinary = toRawRequest(testCase.request);
  let sent = 0;
  function send(request: RawRequest): Promise<Exchange> {
    sent += 1;
    const ip = key === undefined || keepsIp ? CLIENT_IP : `198.18.${sent % 256}.${(sent >> 8) % 256}`;
    return site.send(request, ip);
  }

  // A banned client has quota left, so that only the ban stops it.
  const served = [await send(ordinary)];
  if (state === "banned") await site.ban(CLIENT_IP);
  else {
    // A disconnect must not return the quota of work that has begun. A closed WebSocket rightly frees its slot.
    if (served[0]?.status !== 101) served.push(await send({ ...ordinary, disconnects: "during-work" }));
    while (served.length < allowed) served.push(await send(ordinary));
  }

  const pending = [ordinary, ...varyRequest(ordinary, seededRandom(seed), COMBINATIONS)];
  // Real preflights come last. Otherwise they could use up a quota for preflights, and hide a request that poses as one.
  pending.sort((a, b) => Number(isRealPreflight(a)) - Number(isRealPreflight(b)));
  const varied: Exchange[] = [];
  while (pending.length > 0)
    varied.push(...(await Promise.all(pending.splice(0, PARALLEL_REQUESTS).map(send))));
  // No variation may have restored the quota.
  varied.push(await send(ordinary));
  const other =
    bystander !== false &&
    (await site.send(toRawRequest({ ...testCase.request, ...bystander }), BYSTANDER_IP));
  await site.flush();

  const unserved = served.filter(({ runs }) => runs.join() !== "true");
  expect(
    unserved.slice(0, 3).map(formatExchange),
    "the work runs once for each request within the limit",
  ).toEqual([]);
  // The ban of a key in the URL applies to preflights too.
  const excusesPreflights = servesPreflights && !(state === "banned" && key !== undefined);
  const bypasses = varied.filter(
    ({ request, runs }) => runs.includes(true) && !(excusesPreflights && isRealPreflight(request)),
  );
  const examples = bypasses.slice(0, 10).map(formatExchange).join("\n");
  expect(
    bypasses.length,
    `with SEED=${SEED} COMBINATIONS=${COMBINATIONS}, the work ran for:\n${examples}\n`,
  ).toBe(0);
  if (other) expect(other.runs, `the bystander got ${other.status}`).toHaveLength(1);
}

function describeCase(title: string, program: Program, testCase: Case): void {
  const setups: Setup[] = testCase.embeddedOnly ? ["embedded"] : ["embedded", "connectLimiter"];
  const states: State[] = testCase.withoutBan ? ["limited"] : ["limited", "banned"];

  // Each state gets new counters, because the variations can use up a sample's other rules.
  for (const state of states)
    describe(title, () => {
      let deployment: Deployment;
      beforeAll(async () => {
        deployment = await deploy(program, testCase);
      });
      afterAll(() => deployment?.stop());

      for (const setup of setups)
        it(`does no work for a ${state} client (${setup})`, async ({ onTestFailed }) => {
          onTestFailed(() => console.log(deployment.logs.slice(-10).join("\n")));
          await checkSite(deployment.getSite(setup), testCase, state, seedFor(SEED, title + setup + state));
          expect(deployment.logs.filter((line) => /limiter-fault|bad-config/.test(line))).toEqual([]);
        });
    });
}

it("every complete sample and example has a case in bypass/sample-cases.ts", () => {
  expect([...Object.keys(SAMPLE_CASES), ...Object.keys(WITHOUT_CLIENTS)].sort()).toEqual(
    [...PROGRAMS.keys()].sort(),
  );
});

for (const [name, program] of PROGRAMS)
  for (const testCase of [SAMPLE_CASES[name] ?? []].flat())
    describeCase(`${name}, rule ${testCase.rule}`, program, testCase);

for (const [name, { code, ...testCase }] of Object.entries(READING_CASES))
  describeCase(`request reading: ${name}`, { main: "index.js", files: { "index.js": code } }, testCase);
