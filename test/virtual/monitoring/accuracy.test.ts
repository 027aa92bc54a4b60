/** Compares the accuracy metrics with the responses of clients that exceed their limit at several POPs at once. */
import { expect, it } from "vitest";
import { cases, isFull } from "../../length.ts";
import { MINUTE } from "../support/deployment.ts";
import { deployForEachTest, POPS } from "../support/front-ends.ts";

const [LIMIT, WINDOW_MS] = [4, 8_000];
const { at, advance, now } = deployForEachTest({
  rules: {
    flood: {
      match: { path: "/**" },
      limit: LIMIT,
      threshold: 3,
      window: `${WINDOW_MS}ms`,
      algorithm: "fixed-window",
      align: "clock",
      owners: 16,
    },
  },
  // Every client is audited, instead of 1 %.
  constants: { AUDITED_FRACTION: 1 },
});

/** Sends twice the limit to all POPs at once. Returns the number of allowed requests. */
async function sendBurst(ip: string): Promise<number> {
  let allowed = 0;
  const sendToPop = async (pop: string): Promise<void> => {
    for (let sent = 0; sent < 2 * LIMIT; sent += 1) {
      if ((await at(pop).fetch("/", { ip })).ok) {
        allowed += 1;
      }
    }
  };
  await Promise.all(POPS.map(sendToPop));
  return allowed;
}

it("the measured overshoot equals the overshoot that clients saw, and is exported as Prometheus metrics", async () => {
  // The audit starts with the first report. It ignores windows that began before then.
  await at("LHR").fetch("/");
  await advance(MINUTE);
  const overshoots: number[] = [];
  for (let window = 0; window < cases(20); window += 1) {
    await advance(WINDOW_MS - (now() % WINDOW_MS) + 20);
    const bursts = Array.from({ length: isFull ? 10 : 4 }, (_, client) =>
      sendBurst(`10.0.${window}.${client}`),
    );
    overshoots.push(...(await Promise.all(bursts)).map((allowed) => allowed - LIMIT));
  }
  await advance(2 * MINUTE);

  const text = await (await at("LHR").fetchApi("/metrics")).text();
  const read = (name: string) =>
    Number(new RegExp(`^onecount_accuracy_${name}{rule="flood"} (.+)`, "m").exec(text)?.[1]);
  const over = overshoots.reduce((sum, count) => sum + count);
  expect(over).toBeGreaterThan(0);
  expect(["admitted_total", "over_total", "under_total", "worst"].map(read)).toEqual([
    LIMIT * overshoots.length + over,
    over,
    0,
    Math.max(...overshoots),
  ]);
  expect(read("worst")).toBeLessThanOrEqual(read("bound"));
});
