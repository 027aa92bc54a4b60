/**
 * A preflight stops no request that has quota. Each random history of one client runs twice: as a browser, whose request
 * follows only a successful preflight, and without preflights. The requests arrive at the same times in both runs.
 *
 * Refunds, and fixed windows that start at another time for each key, are left out. There a browser can use up both counters
 * of its preflights, as the manual says.
 */
import { expect, it } from "vitest";
import { drawBelow, seededRandom } from "../../../simulation/tools/random.ts";
import { cases } from "../../length.ts";
import { CLIENT_IP, createCorsWorker, POST, PREFLIGHT } from "../support/browser.ts";
import { DAY, deploy, HOUR, MINUTE, type Rules, SECOND } from "../support/deployment.ts";
import { SEED } from "../support/seed.ts";

const HISTORIES = Number(process.env.SEEDS ?? cases(20));

type Event = "override" | "lower" | "top-up" | "credits" | "reset" | "ban" | "pause";

interface Step {
  readonly kind: Event | "request" | "invalid";
  readonly amount: number;
  /** The isolates of the preflight and of the request. */
  readonly route: readonly [number, number];
}

interface Case {
  readonly rule: object;
  readonly events: readonly Event[];
  /** How many of five steps are events, on average. */
  readonly eventsInFive?: number;
  readonly isolates?: 1 | 2;
  readonly others?: object;
}

function drawHistory(seed: number, { events, eventsInFive = 1, isolates = 2 }: Case): readonly Step[] {
  const random = seededRandom(seed);
  const below = (end: number): number => drawBelow(random, end);
  return Array.from({ length: 40 }, () => {
    const request = below(5) === 0 ? "invalid" : "request";
    const kind = below(5) < eventsInFive ? (events[below(events.length)] as Event) : request;
    return { kind, amount: 1 + below(6), route: [below(isolates), below(isolates)] as const };
  });
}

/** Returns one word for each step. A request's word says whether it has reached the handler. */
async function run(seed: number, { rule, others }: Case, history: readonly Step[], isBrowser: boolean) {
  const rules = { api: { match: { path: "/*" }, limit: 3, window: "day", ...rule }, ...others } as Rules;
  const site = await deploy({ seed, worker: createCorsWorker, rules });
  const [first, second, { limiter }] = site.startIsolates(3);
  const words: string[] = [];
  let time = site.now;

  for (const { kind, amount, route } of history) {
    // The step is no divisor of a window, so that no request arrives just as an earlier one expires.
    time += kind === "pause" ? ([23 * MINUTE, 2 * HOUR, DAY][amount % 3] as number) : 13.7 * SECOND;
    await site.advanceTo(time);
    if (kind !== "request" && kind !== "invalid") {
      await {
        override: () => limiter.override("api", CLIENT_IP, 3 + amount, amount % 2 ? "forever" : "5m"),
        lower: () => limiter.override("api", CLIENT_IP, amount % 3, "1m"),
        "top-up": () => limiter.topUp("api", CLIENT_IP, amount),
        credits: () => limiter.topUp("api", CLIENT_IP, amount, { carryOver: true }),
        reset: () => limiter.reset("api", CLIENT_IP),
        ban: () => limiter.block("api", CLIENT_IP, "1m"),
        pause: () => undefined,
      }[kind]();
      words.push(`${kind}(${amount})`);
      continue;
    }

    const [forPreflight, forRequest] = route.map((index) => (index ? second : first));
    const hasPassed = !isBrowser || (await forPreflight?.fetch(`/${kind}`, PREFLIGHT))?.ok;
    await site.advanceTo(time + 3 * SECOND);
    const response = hasPassed && (await forRequest?.fetch(`/${kind}`, POST));
    words.push(response && [200, 400].includes(response.status) ? `${response.status}` : "rejected");
  }

  site.close();
  return words;
}

const ALL: readonly Event[] = ["override", "top-up", "credits", "reset", "pause", "ban"];
const WITHOUT_PURCHASES: readonly Event[] = ["override", "reset", "ban", "pause"];

const CASES: Readonly<Record<string, Case>> = {
  "a day, in one isolate": { rule: {}, events: ALL, isolates: 1 },
  "a day": { rule: {}, events: ALL },
  "bans in idle isolates": { rule: {}, events: ["ban", "ban", "pause"], eventsInFive: 2 },
  "a lowered limit": { rule: {}, events: ["lower", "pause"] },
  forever: { rule: { window: "forever" }, events: ALL },
  "a sliding hour": { rule: { window: "1h" }, events: WITHOUT_PURCHASES },
  "an hour of the clock": { rule: { window: "1h", algorithm: "fixed-window", align: "clock" }, events: ALL },
  "a token bucket": { rule: { window: "1h", algorithm: "token-bucket" }, events: WITHOUT_PURCHASES },
  successes: { rule: { count: "successes" }, events: ALL },
  failures: { rule: { count: "failures" }, events: ALL },
  "a second rule": {
    rule: { limit: 10 },
    events: ["pause"],
    others: { burst: { match: { path: "/*" }, limit: 2, window: "1m" } },
  },
};

it.for(Object.entries(CASES))(
  "a browser gets the same requests served as curl: %s",
  { timeout: HISTORIES * 20 * SECOND },
  async ([, testCase]) => {
    for (let seed = SEED * 1_000; seed < SEED * 1_000 + HISTORIES; seed += 1) {
      const history = drawHistory(seed, testCase);
      const plain = await run(seed, testCase, history, false);
      expect(await run(seed, testCase, history, true), `history ${seed}`).toEqual(plain);
    }
  },
);
