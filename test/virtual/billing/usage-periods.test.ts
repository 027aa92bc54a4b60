/** Usage can be read by the periods that a quota follows, also where a period starts within an hour. */
import { beforeEach, expect, it } from "vitest";
import type { UsageOptions } from "../../../worker/engine/usage-types.ts";
import { runCommand } from "../support/command.ts";
import {
  type DefaultWorker,
  type Deployment,
  deploy,
  type Isolate,
  type Scope,
  SECOND,
} from "../support/deployment.ts";
import { callApi, getApiTarget, VERBOSE_ENV } from "../support/requests.ts";

const rule = { limit: 1_000, window: "month", usage: true } as const;
const rules = {
  api: rule,
  tokens: rule,
  india: { ...rule, time_zone: "Asia/Kolkata" },
  minute: { ...rule, window: "1m" },
  unmetered: { limit: 1, window: "month" },
} as const;

function worker({ createLimiter, load, rules }: Scope) {
  const limiter = createLimiter({ rules, plugins: [load("api").api] });
  const { fetch } = limiter.protect(() => new Response(), "tokens", {
    key: (request) => request.headers.get("x-key"),
    anchor: (request) => request.headers.get("x-anchor"),
    costAfter: (_response, request) => Number(request.headers.get("x-cost")),
  });
  return { limiter, fetch };
}

let site: Deployment;
let isolate: Isolate<DefaultWorker>;
let limiter: DefaultWorker["limiter"];

beforeEach(async () => {
  site = await deploy({ start: "2096-01-01", rules, worker, env: VERBOSE_ENV });
  isolate = site.startIsolate();
  limiter = isolate.limiter;
});

const query = (text: string) => callApi(isolate, `/v1/usage?${text}`);
const waitForReports = (): Promise<void> => site.advance(30 * SECOND);

/** Returns the lines that the command `usage` prints. */
async function runUsageCommand(...args: string[]): Promise<string[]> {
  const { code, stdout, stderr } = await runCommand(["usage", ...args], getApiTarget(isolate));
  if (code !== 0) {
    throw new Error(stderr);
  }
  return stdout.trim().split(/\r?\n/);
}

async function expectAllowed(
  rule: string,
  key: string,
  options: UsageOptions,
  allowed: number,
): Promise<void> {
  await waitForReports();
  expect(await limiter.usage(rule, key, options)).toMatchObject({ allowed });
}

/** Counts a cost at a time, after which the period's usage must be `total`. Returns the end of the period according to the quota. */
async function spend(time: string, rule: string, key: string, cost: number, total: number, anchor?: string) {
  await site.advanceTo(time);
  const { reset } = await limiter.limit(rule, key, { cost, anchor });
  await expectAllowed(rule, key, { anchor }, total);
  return reset;
}

const billAll = (billable: number) => ({ refunded: 0, prepaid: 0, overage: 0, billable });

it("an anchor on the 31st with a time of day splits the hour of each boundary, in code, the HTTP API and the CLI", async () => {
  const anchor = "2095-10-31T09:30:07Z";
  const [january, february, march] = ["2096-01-31T09:30:07Z", "2096-02-29T09:30:07Z", "2096-03-31T09:30:07Z"];
  await spend("2096-01-31T09:15:00Z", "api", "ann", 1, 1, anchor);
  expect(await spend("2096-01-31T09:45:00Z", "api", "ann", 20, 20, anchor)).toBe(Date.parse(february));
  await spend("2096-02-29T09:15:00Z", "api", "ann", 300, 320, anchor);
  await spend("2096-02-29T09:45:00Z", "api", "ann", 4, 4, anchor);
  expect(await limiter.limit("api", "ann", { cost: 997, anchor })).toMatchObject({ success: false });
  await waitForReports();
  expect(await limiter.usage("api", "ann", { anchor })).toEqual({
    start: Date.parse(february),
    end: Date.parse(march),
    allowed: 4,
    rejected: 997,
    ...billAll(4),
    final: false,
  });

  const previous = {
    start: Date.parse(january),
    end: Date.parse(february),
    allowed: 320,
    rejected: 0,
    ...billAll(320),
  };
  expect(await limiter.usage("api", "ann", { anchor, at: "2096-02-10" })).toEqual({
    ...previous,
    final: false,
  });
  await site.advanceTo("2096-02-29T10:01:00Z");
  expect(await limiter.usage("api", "ann", { anchor, at: previous.end - 1 })).toEqual({
    ...previous,
    final: true,
  });

  const { body } = await query(`rule=api&key=ann&anchor=${Date.parse(anchor)}&at=2096-02-10`);
  const [{ hash }] = body.usage;
  expect(hash).toMatch(/^[0-9a-f]{16}$/);
  expect(body).toEqual({
    rule: "api",
    by: "period",
    from: january,
    to: february,
    differs: [],
    usage: [{ key: "key=ann", hash, from: january, allowed: 320, rejected: 0, ...billAll(320) }],
  });
  const csv = await query(
    `rule=api&key=ann&anchor=${anchor}&from=2095-12-31T09:30:07Z&to=${march}&format=csv`,
  );
  expect(csv.body.trim().split("\r\n")).toEqual([
    "key,from,admitted,denied,pending,differs,hash,refunded,prepaid,overage,billable,incomplete",
    `key=ann,2095-12-31T09:30:07Z,1,0,0,false,${hash},0,0,0,1,false`,
    `key=ann,${january},320,0,0,false,${hash},0,0,0,320,false`,
    `key=ann,${february},4,997,0,false,${hash},0,0,0,4,false`,
  ]);
  expect(await runUsageCommand("api", "ann", "--anchor", anchor)).toContain(
    `From ${february} to ${march}: 4 allowed, 997 rejected.`,
  );
  expect(await runUsageCommand("api", "ann", "--anchor", anchor, "--at", "2096-02-10", "--csv")).toEqual([
    "key,from,admitted,denied,pending,differs,hash,refunded,prepaid,overage,billable,incomplete",
    `key=ann,${january},320,0,0,false,${hash},0,0,0,320,false`,
  ]);
  expect(await runUsageCommand("api", "--at", "2096-01-10")).toContain(
    "From 2096-01-01T00:00:00Z to 2096-02-01T00:00:00Z: 21 allowed, 0 rejected.",
  );
  await expect(runUsageCommand("api", "ann", "--anchor", "soon")).rejects.toThrow("anchor: expected");
  // Reports in UTC count nothing twice.
  expect((await query("rule=api&from=2096-01&by=month")).body).toMatchObject({
    usage: [{ allowed: 21 }, { allowed: 304 }],
  });
});

it("a month in a time zone with a half-hour offset is exact for all clients", async () => {
  await spend("2096-03-31T18:15:00Z", "india", "bob", 5, 5);
  await spend("2096-03-31T18:45:00Z", "india", "bob", 60, 60);
  await spend("2096-03-31T18:50:00Z", "india", "cho", 7, 7);
  // A date without an offset is in the rule's time zone.
  expect(await limiter.usage("india", "bob", { at: "2096-03-31T23:59" })).toMatchObject({ allowed: 5 });
  expect(await limiter.usage("india", "bob", { at: "2096-03-31 18:31:00+00" })).toMatchObject({
    allowed: 60,
  });
  const { usage } = (await query("rule=india&by=period&from=2096-03-01&to=2096-05-01")).body as {
    usage: { hash: string }[];
  };
  expect(usage.map(({ hash, ...row }) => Object.values(row).join(" ")).sort()).toEqual([
    "key=bob 2096-02-29T18:30:00Z 5 0 0 0 0 5",
    "key=bob 2096-03-31T18:30:00Z 60 0 0 0 0 60",
    "key=cho 2096-03-31T18:30:00Z 7 0 0 0 0 7",
  ]);
});

it("a report accepts the same dates by month and by period", async () => {
  await spend("2096-04-01T10:00:00Z", "api", "fay", 1, 1);
  const time = Date.UTC(2096, 2);
  const valid = ["2096", "2096-03", "2096-03-01 00:00:00+00", new Date(time).toUTCString(), `${time}`, time];
  for (const from of [...valid, "9999", "2096-02-31", "01.03.2096", time / 1_000, null]) {
    const read = async (by: string) => {
      const { status, body } = await callApi(isolate, "/v1/usage", { rule: "api", from, by });
      return [status, from === "9999" || (body.from ?? body.detail)];
    };
    const byMonth = await read("month");
    expect(byMonth[0], `${from}`).toBe([...valid, "9999"].includes(from ?? "") ? 200 : 400);
    expect(await read("period")).toEqual(byMonth);
  }
  expect((await query("rule=india&by=period&from=2096-03")).body).toMatchObject({
    from: "2096-02-29T18:30:00Z",
  });
});

it("costs from a response and recorded usage follow the anchor, and forget erases both records", async () => {
  const anchor = "2096-01-10T12:30:00Z";
  await site.advanceTo("2096-04-10T12:45:00Z");
  await (
    await isolate.fetch("/", { headers: { "x-key": "dan", "x-anchor": anchor, "x-cost": "30" } })
  ).text();
  await callApi(isolate, "/v1/record", { rule: "tokens", key: "dan", amount: 400, anchor });
  await expectAllowed("tokens", "dan", { anchor }, 430);
  await expectAllowed("tokens", "dan", { anchor, at: "2096-04-01" }, 0);
  expect((await callApi(isolate, "/v1/forget", { rule: "*", key: "dan" })).body).toMatchObject({
    complete: true,
    found: { usage: 1 },
  });
  await expectAllowed("tokens", "dan", { anchor }, 0);
});

it("after a change of the anchor, the next invoice starts where the previous one ended", async () => {
  const [before, after] = ["2096-01-10T12:30:00Z", "2096-01-20T00:00:00Z"];
  const end = await spend("2096-05-10T12:15:00Z", "api", "eve", 8, 8, before);
  await limiter.limit("api", "eve", { cost: 1, anchor: after });
  await expectAllowed("api", "eve", { anchor: before }, 9);
  await site.advanceTo("2096-05-10T12:45:00Z");
  const { reset } = await limiter.limit("api", "eve", { cost: 50, anchor: after });
  await waitForReports();
  expect(await limiter.usage("api", "eve", { anchor: after, from: end })).toMatchObject({
    start: end,
    end: reset,
    allowed: 50,
  });
  await expectAllowed("api", "eve", { anchor: before, at: "2096-05-01" }, 9);
});

it("a rule without a calendar window is reported by the month in UTC", async () => {
  await spend("2096-06-15T00:00:00Z", "minute", "fay", 3, 3);
  expect(await limiter.usage("minute", "fay")).toMatchObject({
    start: Date.UTC(2096, 5),
    end: Date.UTC(2096, 6),
  });
});

it.each([
  ["unmetered", {}, "does not record usage"],
  ["minute", { anchor: "2096-01-31" }, "no calendar window"],
  ["api", { anchor: "2096-02-30" }, "anchor: expected"],
  ["api", { at: 1_800_000_000 }, "at: expected"],
  ["api", { at: "2096-06-01", from: "2096-06-01" }, "at: cannot be combined"],
  ["api", { from: "2096-06-02", to: "2096-06-01" }, "to: expected a time after"],
  ["api", { at: "2020-01-01" }, "kept for 400 days"],
  ["api", { plan: "pro" }, "expected one of anchor"],
])("limiter.usage refuses the rule %s with %j", async (rule, options, text) => {
  await expect(limiter.usage(rule, "ann", options as UsageOptions)).rejects.toMatchObject({
    code: "invalid-argument",
    message: expect.stringContaining(text),
  });
});

it.each([
  ["anchor=2096-01-31", "key: expected"],
  ["key=ann&anchor=2096-01-31&by=day", "by: expected"],
  ["key=ann&anchor=soon", "anchor: expected"],
  ["key=ann&at=2096-01-01&at=2096-02-01", "at: expected"],
  ["by=period&from=2096-01-01&to=2196-01-01", "more than 62 periods"],
])("the HTTP API refuses %s", async (text, problem) => {
  const response = await query(`rule=api&${text}`);
  expect([response.status, response.body]).toMatchObject([400, { detail: expect.stringContaining(problem) }]);
});

it("a client whose id is the displayed key of another client has its own usage", async () => {
  await spend("2096-12-10T12:00:00Z", "api", "zoe", 70, 70);
  await limiter.limit("api", "key=zoe", { cost: 2 });
  await waitForReports();
  expect(JSON.stringify((await query("rule=api&by=period")).body)).toContain("key=key=zoe");
  expect(await limiter.usage("api", "key=zoe")).toMatchObject({ allowed: 2 });
});

it("an error shows why a Date or a bigint is refused", async () => {
  const mistakes: object[] = [
    { anchor: new Date(1_769_817_600) },
    { anchor: new Date("never") },
    { limit: 5n },
  ];
  const messages = mistakes.map((options) =>
    limiter.limit("api", "a", options).catch(({ message }) => message),
  );
  expect(await Promise.all(messages)).toEqual([
    expect.stringMatching(/^anchor: .* from 1980 to 2199, got a date \(1970-01-21T11:36:57.600Z\)$/),
    expect.stringMatching(/^anchor: .* got a date \(invalid\)$/),
    expect.stringMatching(/^limit: expected an integer .* got 5n$/),
  ]);
});

it("limiter.usage reads a month as the HTTP API does", async () => {
  expect(await limiter.usage("india", "ann", { from: "2096-02" })).toMatchObject({
    start: Date.parse("2096-02-01T00:00+05:30"),
  });
});
