/** Usage that is too large for one report: its pages, the CLI's export, and the dashboard's overview. */
import { describe, expect, it } from "vitest";
import {
  fetchUsage,
  getMonth,
  summarizeUsage,
} from "../../../plugins/dashboard/page/traffic/usage-report.ts";
import type { ClientUsage, UsageReport } from "../../../plugins/usage/report-types.ts";
import { runCommand } from "../support/command.ts";
import { HOUR, type Isolate } from "../support/deployment.ts";
import { CUSTOMERS, DAYS, deployLargeUsage, getExpectedSums, sumByKey } from "../support/large-usage.ts";
import { callApi, createApiClient, getApiTarget } from "../support/requests.ts";

const PER_DAY = (CUSTOMERS * (CUSTOMERS + 1)) / 2;

/** @param between runs after each page */
async function fetchPages(
  isolate: Isolate,
  by: string,
  between?: () => Promise<void>,
): Promise<UsageReport[]> {
  const pages: UsageReport[] = [];
  for (let cursor: unknown = "start"; cursor !== null; cursor = pages.at(-1)?.cursor) {
    const { status, body } = await callApi(isolate, "/v1/usage", { rule: "api", by, cursor });
    expect(status, body.detail).toBe(200);
    pages.push(body);
    await between?.();
  }
  return pages;
}

const listRows = (pages: readonly UsageReport[]): readonly ClientUsage[] =>
  pages.flatMap(({ usage }) => usage);

describe("the HTTP API", () => {
  it("refuses the whole report, and its pages have each client's usage once", async () => {
    const isolate = (await deployLargeUsage()).site.startIsolate();
    for (const by of ["hour", "day", "month", "period"]) {
      const whole = await callApi(isolate, `/v1/usage?rule=api&by=${by}`);
      expect([whole.status, whole.body.detail], by).toEqual([400, expect.stringContaining('cursor "start"')]);

      const pages = await fetchPages(isolate, by);
      const rows = listRows(pages);
      expect(sumByKey(rows)).toEqual(getExpectedSums());
      expect(rows).toHaveLength(by === "hour" || by === "day" ? DAYS * CUSTOMERS : CUSTOMERS);
      expect(pages.filter(({ incomplete, differs }) => incomplete || differs?.length !== 0)).toEqual([]);
    }
    expect(await createApiClient(isolate).usage({ rule: "api", cursor: "start" })).toMatchObject({
      cursor: expect.any(String),
    });
  });

  it("adds up the hours that only one collector has, in every page", async () => {
    const { site, serve } = await deployLargeUsage();
    site.network.fail({ method: "usageSince" });
    for (const collector of ["a", "b"]) {
      await site.advance(HOUR);
      const heal = site.network.fail({ to: `usage:${collector}:api` });
      await serve();
      heal();
    }
    expect(sumByKey(listRows(await fetchPages(site.startIsolate(), "day")))).toEqual(
      getExpectedSums(DAYS + 2),
    );
  });

  it("keeps the range of the first page when a new month begins", async () => {
    const { site } = await deployLargeUsage();
    const startFebruary = () => site.advance(Math.max(0, Date.UTC(2027, 1, 2) - site.now));
    expect(sumByKey(listRows(await fetchPages(site.startIsolate(), "month", startFebruary)))).toEqual(
      getExpectedSums(),
    );
  });

  it("says what is wrong with a cursor or an overview", async () => {
    const isolate = (await deployLargeUsage()).site.startIsolate();
    for (const [query, detail] of [
      ["cursor=7", 'cursor: expected "start" or the cursor of the previous page, got "7"'],
      ["cursor=start&key=ann", 'cursor: cannot be combined with "key"'],
      ["cursor=start&format=csv", 'cursor: cannot be combined with "format"'],
      ["overview=2027-13", 'overview: expected a month such as "2026-12", got "2027-13"'],
      ["overview=2027-01&by=hour", 'overview: cannot be combined with "by"'],
    ]) {
      expect((await callApi(isolate, `/v1/usage?rule=api&${query}`)).body).toMatchObject({
        status: 400,
        detail,
      });
    }
  });
});

it("a collector's alarms add large days to their month, which keeps the total and the busiest clients", async () => {
  const { site } = await deployLargeUsage();
  // The table alone has too many rows for this report.
  await site.advanceTo("2027-01-10");
  const { body } = await callApi(site.startIsolate(), "/v1/usage?rule=api&by=month");
  expect(body.usage.reduce((sum: number, { allowed }: ClientUsage) => sum + allowed, 0)).toBe(DAYS * PER_DAY);
  expect(sumByKey(body.usage)).toMatchObject({ "key=customer-30": DAYS * 30, others: expect.any(Number) });
});

describe("the CLI", () => {
  it("exports all clients as CSV, as JSON and as a table", async () => {
    const target = getApiTarget((await deployLargeUsage()).site.startIsolate());
    const [header, ...lines] = (await runCommand(["usage", "api", "--csv"], target)).stdout
      .trim()
      .split("\n");
    const rows = lines
      .map((line) => line.split(","))
      .map(([key = "", , cost]) => ({ key, allowed: Number(cost) }));
    expect([header, sumByKey(rows)]).toEqual([expect.stringMatching(/^key,from,/), getExpectedSums()]);

    const { usage, ...fields } = JSON.parse((await runCommand(["usage", "api", "--json"], target)).stdout);
    expect(sumByKey(usage)).toEqual(getExpectedSums());
    expect(fields).toEqual({
      rule: "api",
      by: "day",
      from: expect.any(String),
      to: expect.any(String),
      differs: [],
    });

    const { stdout } = await runCommand(["usage", "api", "--by", "month"], target);
    expect(stdout.match(/customer-/g)).toHaveLength(CUSTOMERS);
    expect(stdout).toMatch(/: 1,860 allowed, 0 rejected\.\n$/);
  });

  it("exports the clients that a month's sums have under others", async () => {
    const { site } = await deployLargeUsage();
    await site.advanceTo("2027-01-10");
    const { stdout } = await runCommand(
      ["usage", "api", "--by", "month", "--json"],
      getApiTarget(site.startIsolate()),
    );
    expect(sumByKey(JSON.parse(stdout).usage)).toEqual(getExpectedSums());
  });

  it.each([
    ["the whole report fails", [1], 0, ""],
    ["a page fails twice", [4, 5], 0, ""],
    ["a page fails three times", [4, 5, 6], 1, expect.stringContaining("the output is incomplete")],
  ])("if %s, in the requests %j, exits with %i", async (_, failing, code, stderr) => {
    const target = getApiTarget((await deployLargeUsage()).site.startIsolate());
    let requests = 0;
    const fetch: typeof target.fetch = async (...args) => {
      requests += 1;
      return failing.includes(requests) ? new Response("", { status: 503 }) : target.fetch(...args);
    };
    expect(await runCommand(["usage", "api", "--csv"], { ...target, fetch })).toMatchObject({ code, stderr });
  });
});

it("the dashboard loads the busiest clients, and the exact total of each day", async () => {
  const { site } = await deployLargeUsage();
  const isolate = site.startIsolate();
  const get = async (route: string): Promise<Response> => {
    const { status, body } = await callApi(isolate, `/v1/${route}`);
    return status === 200 ? Response.json(body) : Promise.reject(new Error(body.detail));
  };

  const query = { rule: "api", ...getMonth(site.now, 0) };
  const report = await fetchUsage(get, query);
  const { days, clients } = summarizeUsage(report.usage, report.usage, query);
  expect(report).toMatchObject({ isOverview: true, differs: [] });
  expect(days.slice(0, DAYS + 1).map(({ requests }) => requests)).toEqual([...Array(DAYS).fill(PER_DAY), 0]);
  expect(sumByKey(clients)).toEqual({
    "key=customer-30": DAYS * 30,
    "key=customer-29": DAYS * 29,
    "key=customer-28": DAYS * 28,
    others: DAYS * (PER_DAY - 87),
  });
});
