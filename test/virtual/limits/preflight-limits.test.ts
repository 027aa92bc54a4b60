/** Under a rule by IP address, preflights stop no request that has quota, and imitations get at most twice the client's limit. */
import { describe, expect, it } from "vitest";
import type { Observer } from "../../../presets/library.ts";
import {
  CLIENT_IP,
  CORS,
  createCorsWorker,
  POST,
  PREFLIGHT,
  postFromBrowser,
  respondWithCors,
} from "../support/browser.ts";
import {
  DAY,
  deploy,
  HOUR,
  type Isolate,
  MINUTE,
  type Rules,
  type Scope,
  SECOND,
} from "../support/deployment.ts";
import { getStatuses } from "../support/requests.ts";
import { callApi, deployRule } from "../support/single-rule.ts";

const createRules = (rule: object, others: object = {}) =>
  ({ api: { match: { path: "/*" }, limit: 3, window: "day", ...rule }, ...others }) as Rules;

async function start(rule: object, others?: object, worker = createCorsWorker) {
  const site = await deploy({ worker, rules: createRules(rule, others) });
  const [first, second, { limiter }] = site.startIsolates(3);
  return { site, first, second, limiter };
}

describe.each(["one isolate", "two isolates"])("a browser at %s", (route) => {
  async function startBrowser(rule: object, others?: object) {
    const { first, second, ...rest } = await start(rule, others);
    const post = (count: number, path?: string) =>
      postFromBrowser([first, route === "one isolate" ? first : second], count, path);
    return { ...rest, first, post };
  }

  it("gets the limit of an override", async () => {
    const { limiter, post } = await startBrowser({ limit: 20, window: "1h" });
    await limiter.override("api", CLIENT_IP, 60, "forever");
    expect(await post(70)).toBe(60);
  });

  it.each([true, false])("spends a purchase with carryOver %s", async (carryOver) => {
    const { site, limiter, post } = await startBrowser({});
    expect(await post(8)).toBe(3);
    await limiter.topUp("api", CLIENT_IP, 20, { carryOver });
    await site.advance(SECOND);
    expect(await post(25)).toBe(20);
  });

  it("is not banned for spending a top-up under block_for", async () => {
    const { limiter, post } = await startBrowser({ block_for: "1h" });
    await limiter.topUp("api", CLIENT_IP, 20);
    expect(await post(25)).toBe(23);
  });

  it("gets its whole trial after a reset", async () => {
    const { site, first, limiter, post } = await startBrowser({ window: "forever" });
    expect(await post(8)).toBe(3);
    await limiter.reset("api", CLIENT_IP);
    await site.advance(SECOND);
    expect(await post(3)).toBe(3);
    // The page can read the rejection of its next request.
    expect((await first.fetch("/", PREFLIGHT)).ok).toBe(true);
  });

  it("keeps a trial that only invalid forms have touched", async () => {
    const { post } = await startBrowser({ window: "forever", count: "successes" });
    await post(10, "/invalid");
    expect(await post(8)).toBe(3);
  });

  it("spends a refund", async () => {
    const { site, limiter, post } = await startBrowser({});
    await post(3);
    await limiter.refund("api", CLIENT_IP, { cost: 3 });
    await site.advance(11 * SECOND);
    expect(await post(3)).toBe(3);
  });

  it("gets each fixed window's limit, wherever the windows of its preflights begin", async () => {
    const { site, limiter, post } = await startBrowser({ window: "1h", algorithm: "fixed-window" });
    await post(1);
    const { reset } = await limiter.peek("api", CLIENT_IP);
    await site.advanceTo(reset + HOUR - MINUTE);
    expect(await post(3)).toBe(3);
    await site.advance(2 * MINUTE);
    expect(await post(3)).toBe(3);
  });

  it("loses no daily quota while a rule per minute rejects it", async () => {
    const burst = { match: { path: "/*" }, limit: 2, window: "1m" };
    const { site, post } = await startBrowser({ limit: 10 }, { burst });
    for (let minute = 0; minute < 5; minute += 1) {
      expect(await post(4)).toBe(2);
      await site.advance(2 * MINUTE);
    }
  });
});

it("a purchase in the preflight's isolate takes effect at once", async () => {
  const { first } = await start({});
  await postFromBrowser([first], 8);
  await first.limiter.topUp("api", CLIENT_IP, 5);
  expect(await postFromBrowser([first], 8)).toBe(5);
});

it("a temporary change adds to a browser's top-up, although it has used up both counters", async () => {
  const { site, isolate } = await deployRule({ limit: 3, window: "day" });
  await isolate.limiter.topUp("api", CLIENT_IP, 1);
  await postFromBrowser([isolate], 10);
  await callApi(isolate, "rules/api", { limit: 10, seconds: 600, confirm: true });
  await site.advance(2 * SECOND);
  expect(await postFromBrowser([isolate], 12)).toBe(7);
});

it("a reset clears the preflights of a key with a header that browsers send", async () => {
  const { site, first, limiter } = await start({ key: ["header:origin"], window: "forever" });
  await postFromBrowser([first], 8);
  await limiter.reset("api", PREFLIGHT.headers.Origin);
  await site.advance(SECOND);
  expect(await postFromBrowser([first], 8)).toBe(3);
});

it("a reset asks one owner if the rule counts no preflights", async () => {
  const { site, limiter } = await start({ match: { path: "/*", methods: ["POST"] } });
  await limiter.reset("api", CLIENT_IP);
  expect(site.network.calls({ to: "owner", method: "command" })).toHaveLength(1);
});

it("under `count`, the guard against floods lets a large quota be spent within a minute", async () => {
  const { first } = await start({ limit: 350, count: "successes" });
  expect(await countImitations([first], 710)).toBe(700);
});

it("a rule that counts no 2xx response limits no successful preflight", async () => {
  const { first } = await start({ count: { status: 401 } });
  expect(await countImitations([first], 610)).toBe(610);
});

it("a preflight is given back to the first of two middlewares", async () => {
  const { first } = await start({ count: "successes" }, {}, ({ createLimiter, rules }) => {
    const limiter = createLimiter({ rules });
    return { limiter, fetch: limiter.protect(limiter.protect(respondWithCors)).fetch } as never;
  });
  await postFromBrowser([first], 10, "/invalid");
  expect(await postFromBrowser([first], 8)).toBe(3);
});

it.each(["limit", "reserve"] as const)("%s gives a preflight the client's top-up", async (method) => {
  const { site, first, limiter } = await start({ match: false }, {}, ({ createLimiter, rules }) => {
    const limiter = createLimiter({ rules });
    const fetch = async (request: Request) =>
      (await limiter[method]("api", request)).success
        ? respondWithCors(request)
        : new Response(null, { status: 429 });
    return { limiter, fetch } as never;
  });
  await limiter.topUp("api", CLIENT_IP, 7);
  await site.advance(SECOND);
  expect(await postFromBrowser([first], 12)).toBe(10);
});

it("an observer sees one decision for a preflight that needs several counters", async () => {
  const seen: boolean[] = [];
  const { first, limiter } = await start({}, {}, ({ createLimiter, rules }) => {
    const observer: Observer = { name: "seen", onDecision: ({ allowed }) => void seen.push(allowed) };
    const limiter = createLimiter({ rules, plugins: [observer] });
    return { limiter, fetch: limiter.protect(respondWithCors).fetch };
  });
  await limiter.topUp("api", CLIENT_IP, 1);
  await countImitations([first], 10);
  expect(seen).toEqual([...Array(8).fill(true), false, false]);
});

async function countImitations(isolates: readonly Pick<Isolate, "fetch">[], count: number): Promise<number> {
  let passed = 0;
  for (let sent = 0; sent < count; sent += 1) {
    passed += Number(((await isolates[sent % isolates.length]?.fetch("/", PREFLIGHT))?.status ?? 0) < 400);
  }
  return passed;
}

describe("imitated preflights", () => {
  const respondWith =
    (respond: () => Response) =>
    ({ createLimiter, rules }: Scope) => {
      const limiter = createLimiter({ rules });
      return { limiter, fetch: limiter.protect(respond).fetch };
    };
  const ignoresMethod = respondWith(() => new Response("result", { headers: CORS }));

  it.each([{}, { count: "successes" }, { block_for: "1m" }, { window: "1h", algorithm: "token-bucket" }])(
    "get the limit alone, and twice the limit beside requests, under %j",
    async (rule) => {
      const { site, first, second } = await start(rule, {}, ignoresMethod);
      expect(await countImitations([first, second], 20)).toBe(3);
      await first.fetch("/", POST);
      await site.advance(2 * MINUTE);
      expect(await countImitations([first, second], 20)).toBe(3);
    },
  );

  it.each([0, 1, 10])("get twice an override of %i", async (limit) => {
    const { site, first, second, limiter } = await start({}, {}, ignoresMethod);
    await limiter.override("api", CLIENT_IP, limit, "forever");
    expect(await countImitations([first, second, site.startIsolate()], 40)).toBe(2 * limit);
  });

  it("get a top-up only in its window", async () => {
    const { site, first, limiter } = await start({}, {}, ignoresMethod);
    await limiter.topUp("api", CLIENT_IP, 7);
    expect(await countImitations([first], 30)).toBe(20);
    await site.advance(DAY);
    expect(await countImitations([first], 30)).toBeLessThanOrEqual(6);
  });

  it("of a banned client use only the second counter", async () => {
    const { site, first, second, limiter } = await start({}, {}, ignoresMethod);
    await limiter.block("api", CLIENT_IP, "1h");
    await site.advance(SECOND);
    expect(await countImitations([first, second], 20)).toBe(3);
    await site.advance(2 * HOUR);
    expect(await postFromBrowser([first, second], 5)).toBe(3);
  });

  it.each([
    ["no allowed origin", { status: 204, headers: { "Access-Control-Allow-Methods": "POST" } }],
    ["only an allowed origin", { status: 204, headers: { "Access-Control-Allow-Origin": "*" } }],
    ["a redirect", { status: 303, headers: CORS }],
  ])("are not given back for an empty response with %s", async (_, init) => {
    const worker = respondWith(() => new Response(null, init));
    const { first } = await start({ count: { status: [204, 303] } }, {}, worker);
    expect(await countImitations([first], 20)).toBe(3);
  });

  it("that are given back get what the isolate's guard allows", async () => {
    const { first } = await start({ count: "successes" });
    expect(await countImitations([first], 610)).toBe(600);
  });

  it("get only the limit of a rule for OPTIONS", async () => {
    const rule = { match: { path: "/*", methods: ["OPTIONS"] }, window: "1h", algorithm: "fixed-window" };
    const { first } = await start({ ...rule, count: "successes" });
    expect(await countImitations([first], 20)).toBe(3);
  });

  it.each([
    [{}, 1],
    [{}, 100],
    [{ limit: 20, window: "1m" }, 1],
    [{ limit: 20, window: "1h" }, 1],
    [{ block_for: "1h" }, 1],
    [{ count: "successes" }, 1],
  ])(
    "of an exhausted client make at most 100 calls for 1,000 under %j, %i at a time",
    async (rule, parallel) => {
      const { site, first } = await start(rule, {}, ignoresMethod);
      await getStatuses([first], "/", { ...POST, count: 21 });

      const [callsBefore, since] = [site.network.calls().length, site.now];
      for (let sent = 0; sent < 1_000; sent += parallel) {
        await site.advanceTo(Math.max(site.now, since + sent * 55));
        await Promise.all(Array.from({ length: parallel }, () => first.fetch("/", PREFLIGHT)));
      }
      expect(site.network.calls().length - callsBefore).toBeLessThanOrEqual(100);
    },
  );

  it("are still limited while the client's owner does not reply", async () => {
    const { site, first } = await start({}, {}, ignoresMethod);
    site.network.cut({ to: "owner", method: "command" });
    expect(await countImitations([first], 20)).toBe(3);
  });
});
