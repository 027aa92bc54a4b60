/** Many requests at once, at four POPs: owners admit the limit exactly, and POPs by themselves no more than the published bound. */
import { expect, it } from "vitest";
import { drawBelow, seededRandom } from "../../loadtest/tools/random.ts";
import { getWindowBound } from "../../shared/rules/bound.ts";
import { cases } from "../length.ts";
import { newAddress, send, until } from "./client.ts";
import { BOUNDED, POPS, sharedCluster } from "./clusters.ts";

const cluster = await sharedCluster();

/** Sends round some POPs, so many at a time. Returns how many were admitted. */
async function flood(path: string, ip: string, count: number, together = count, pops: number = POPS.length) {
  let [sent, admitted] = [0, 0];
  const sender = async (): Promise<void> => {
    while (sent < count) {
      const { status } = await send(cluster, POPS[sent++ % pops] ?? "", path, ip);
      expect([200, 429]).toContain(status);
      if (status === 200) admitted += 1;
    }
  };
  await Promise.all(Array.from({ length: together }, sender));
  return admitted;
}

const runs = cases(150);
it(`admits no less than the limit and no more than the bound in ${runs} random runs`, async () => {
  const random = seededRandom(20_251_217);
  const whole = (from: number, to: number): number => from + drawBelow(random, to - from + 1);
  const wrong: object[] = [];
  const play = async (run: number): Promise<void> => {
    const rule = run % BOUNDED.length;
    const size = BOUNDED[rule] ?? { limit: 0, threshold: 0 };
    const [requests, together, sources] = [whole(1, 3 * size.limit), whole(1, 8), whole(1, 4)];
    const admitted = await flood(`/bounded-${rule}`, newAddress(), requests, together, sources);
    const [least, most] = [size.limit, getWindowBound({ ...size, sources })].map((one) =>
      Math.min(requests, one),
    );
    if (admitted < (least ?? 0) || admitted > (most ?? 0))
      wrong.push({ ...size, requests, together, sources, admitted });
  };
  for (let run = 0; run < runs; run += 15)
    await Promise.all(Array.from({ length: Math.min(15, runs - run) }, (_, at) => play(run + at)));
  expect(wrong).toEqual([]);
});

it("of 200 at once exactly the limit is admitted, also where clients share their owners", async () => {
  expect(await Promise.all(["/exact", "/shared"].map((path) => flood(path, newAddress(), 200)))).toEqual([
    5, 5,
  ]);
});

it("requests that one rule denies leave another's count unchanged", async () => {
  const ip = newAddress();
  expect(await flood("/two", ip, 100, 100, 3)).toBe(1);
  const counts = async () =>
    (await cluster.state()).owners
      .filter(({ key }) => key === `ip=${ip}`)
      .map(({ rule, count }) => [rule, count]);
  const isRight = (found: unknown) => JSON.stringify(found) === '[["narrow",2],["wide",1]]';
  await until("what was granted in vain to be handed back", async () => isRight(await counts()));
  // The fourth POP has to ask both owners. The others remember the denial, and tell the quota that they last heard of.
  const { headers } = await send(cluster, "TYO", "/two", ip);
  expect(headers.get("RateLimit-Policy")).toMatch(/^"wide";q=500;w=\d+, "narrow";q=3;w=\d+$/);
  expect(headers.get("RateLimit")).toMatch(/^"wide";r=499;t=\d+, "narrow";r=1;t=\d+$/);
  expect(headers.get("x-onecount")).toMatch(/rule=narrow$/);
});

it("two rules of limit 1: of those who come at once exactly one gets in, for every client", async () => {
  const clients = Array.from({ length: cases(100) }, newAddress);
  expect(await Promise.all(clients.map((ip) => flood("/either", ip, 6, 4, 2)))).toEqual(clients.map(() => 1));
});
