/** The dashboard of the local cluster: the demo, test traffic and fault injection. */
import type { Page } from "playwright-core";
import { afterAll, afterEach, beforeAll, expect, it } from "vitest";
import { type Cluster, startCluster } from "../../loadtest/cluster/cluster.ts";
import type { ClusterState } from "../../loadtest/cluster/types.ts";
import type {
  SendTrafficRequest,
  SendTrafficResult,
} from "../../plugins/dashboard/page/demo/cluster-info.ts";
import { isFull } from "../length.ts";
import {
  closePages,
  describeInBrowser,
  expectUsable,
  itIsUsable,
  type MonitoredPage,
  openPage,
  PHONE,
  PHONE_DARK,
  useBrowser,
  WIDE,
  WIDE_DARK,
} from "./browser.ts";
import { act, getFact, waitForText } from "./dashboard.ts";

const POPS = ["LHR", "CDG", "CHI", "TYO"];
/** How the demo's table words each decision of the `x-onecount` header. */
const DECIDED: Readonly<Record<string, string>> = {
  credit: "locally",
  owner: "by the owner",
  blocked: "locally, already blocked",
};

let cluster: Cluster;
useBrowser();
beforeAll(async () => {
  cluster = await startCluster({ demo: true });
});
afterAll(() => cluster?.stop());

const getBadge = (page: Page, pop: string) => page.locator(`[data-pop="${pop}"] .badge`);
const click = (page: Page, name: string) => page.getByRole("button", { name, exact: true }).click();
const listPops = (page: Page, selector: string): Promise<(string | undefined)[]> =>
  page.locator(`[data-pop]:has(${selector})`).evaluateAll((items) => items.map((item) => item.dataset.pop));
const fetchFromCluster = async <T>(path: string): Promise<T> =>
  (await (await fetch(`${cluster.url}/api/${path}`)).json()) as T;

describeInBrowser("the demo", { shuffle: false }, () => {
  let opened: MonitoredPage;
  let page: Page;
  /** The demo's client. */
  let ip = "";
  /** The requests that the page had the cluster send, with the cluster's responses. */
  const sent: Promise<SendTrafficRequest & SendTrafficResult>[] = [];

  beforeAll(async () => {
    // This is the URL that `npm start` prints.
    opened = await openPage(cluster.url);
    ({ page } = opened);
    page.on("response", (response) => {
      if (response.url().endsWith("/api/send")) {
        sent.push(response.json().then((result) => ({ ...response.request().postDataJSON(), ...result })));
      }
    });
  });
  afterAll(closePages);

  /** Runs a step, and checks that the page lists the cluster's real decisions. Returns them, and the step's result. */
  async function runStep(button: string, step: number) {
    await click(page, button);
    const result = await page
      .locator(".steps li")
      .nth(step - 1)
      .locator(".result:not(:empty)")
      .textContent();
    const all = await Promise.all(sent);
    ip = all.at(-1)?.ip ?? "";
    const real = all
      .filter((request) => request.ip === ip)
      .map(({ pop, admitted, decisions }) => ({
        pop,
        isAllowed: admitted === 1,
        decision: Object.keys(decisions).join(),
      }));
    expect(await page.locator("#demo-requests tbody tr").allTextContents()).toEqual(
      real.map(
        ({ pop, isAllowed, decision }, index) =>
          `${index + 1}${pop}${isAllowed ? "Allowed" : "Rejected"}${DECIDED[decision]}`,
      ),
    );
    const counts = await page
      .locator("[data-pop] .shape")
      .evaluateAll((shapes) => shapes.map((shape) => Number(shape.dataset.count)));
    expect(counts).toEqual(
      POPS.map((name) => real.filter(({ pop, isAllowed }) => pop === name && isAllowed).length),
    );
    return {
      result,
      decisions: real.map(
        ({ pop, isAllowed, decision }) => `${pop} ${isAllowed ? "allowed" : "rejected"} ${decision}`,
      ),
    };
  }

  async function readCluster() {
    const { pops, owners } = await fetchFromCluster<ClusterState>("state");
    const isClient = ({ rule, key }: { rule: string; key: string }): boolean =>
      rule === "demo" && key === `ip=${ip}`;
    const claimedAt = pops
      .filter(({ keys }) => keys.some((entry) => isClient(entry) && entry.claimed))
      .map(({ name }) => name);
    return { claimedAt, owner: owners.find(isClient) };
  }

  it("opens first, and step 1 counts at two POPs without a counter at an owner", async () => {
    await waitForText(page.locator("h1"), "Demo");
    const { result, decisions } = await runStep("Start the demo", 1);
    expect(decisions).toEqual(["LHR", "CDG", "LHR", "CDG", "LHR"].map((pop) => `${pop} allowed credit`));
    expect(result).toBe("5 of 5 requests were decided locally. No Durable Object counts the client yet.");
    expect(await readCluster()).toEqual({ claimedAt: [], owner: undefined });
    expect(await listPops(page, ".forwards, .owns, .blocks")).toEqual([]);
  });

  it("does not claim the client when the user inspects it", async () => {
    await click(page, "Inspect client");
    await waitForText(page.locator("#client-status"), "Allowed, 5 of 10 this hour.");
    expect(await getFact(page, "Owner").textContent()).toBe("None, counted locally");
    expect(await readCluster()).toEqual({ claimedAt: [], owner: undefined });
  });

  it("claims the client with the fourth request at one POP, in step 2", async () => {
    const { result, decisions } = await runStep("Run step 2", 2);
    expect(decisions.slice(5)).toEqual(["LHR allowed credit"]);
    expect(await readCluster()).toMatchObject({ claimedAt: POPS, owner: { claimedBy: "LHR", count: 6 } });
    expect(result).toBe(
      "LHR claimed the client. The owner has counted 6 requests, and all 4 POPs know about the claim.",
    );
    expect([
      await listPops(page, ".owns"),
      await listPops(page, ".forwards"),
      await listPops(page, ".blocks"),
    ]).toEqual([["LHR"], POPS, []]);
    expect(await page.locator(".arcs .forward").count()).toBe(3);
  });

  it("forwards from every POP up to the limit and then blocks at every POP, in step 3", async () => {
    const { result, decisions } = await runStep("Run step 3", 3);
    const rotation = POPS.toReversed();
    expect(decisions.slice(6)).toEqual([
      // London has the rest of its local allowance as a lease.
      ...rotation.map((pop) => `${pop} allowed ${pop === "LHR" ? "credit" : "owner"}`),
      "TYO rejected owner",
      ...rotation.map((pop) => `${pop} rejected blocked`),
    ]);
    expect(result).toBe(
      "4 requests went to the owner, which stopped at 10 of 10. TYO, CHI, CDG and LHR then rejected the client locally.",
    );
    expect((await readCluster()).owner?.count).toBe(10);
    expect(await listPops(page, ".blocks")).toEqual(POPS);
    expect(await page.locator(".badge.owns").textContent()).toMatch(/LHR, London: .*the owner is here/);
    // A POP that rejects differs in shape, and not only in colour.
    expect(
      await getBadge(page, "TYO")
        .locator(".shape")
        .evaluate((shape) => getComputedStyle(shape).borderRadius),
    ).not.toBe("50%");
  });

  it("shows the client's counter, and its events in order", async () => {
    await waitForText(getFact(page, "Usage"), "10 of 10");
    await waitForText(getFact(page, "Owner"), "LHR");
    await page.waitForSelector("#events .blocked");
    const events = await page
      .locator("#events li")
      .evaluateAll((items) => items.map((item) => item.className));
    expect(events.filter((what, index) => what !== "seen" || index > 0)).toEqual(["claimed", "blocked"]);
    expect(await page.locator("#events .claimed").textContent()).toContain("Claimed by LHR");
    await click(page, "Close");
    expect(opened.problems).toEqual([]);
  });

  it("stops a collector in step 4, which then differs from the other until a report repairs it", async () => {
    const readings: Promise<unknown>[] = [];
    page.on("response", (response) => {
      if (response.url().includes("/api/collectors")) {
        readings.push(response.json());
      }
    });
    // The report is held back, so that the test can read both collectors after the restart.
    const beforeReport = Promise.withResolvers<unknown>();
    await page.route(
      "**/v1/usage?*",
      async (route) => {
        const read = () => fetchFromCluster("collectors?rule=usage");
        beforeReport.resolve([await read(), await read()]);
        await route.continue();
      },
      { times: 1 },
    );

    await click(page, "Run step 4");
    expect(await beforeReport.promise).toEqual(Array(2).fill({ a: 4, b: 0 }));
    await waitForText(
      page.locator(".steps li").nth(3).locator(".result"),
      "While B was stopped, A had stored 4 requests, and B 0. After the restart and a report, A has 4, and B has 4.",
    );
    expect(await readings.at(-1)).toEqual({ a: 4, b: 4 });

    const other = await openPage(cluster.url);
    await other.page.getByRole("link", { name: "Usage", exact: true }).click();
    await other.page.getByRole("row").filter({ hasText: ip }).waitFor();
    expect(opened.problems).toEqual([]);
  });

  itIsUsable([PHONE_DARK, PHONE, WIDE_DARK, WIDE], (appearance) => expectUsable(opened, appearance, "demo"));
});

describeInBrowser("the controls of the local cluster", () => {
  // A fault that one test leaves behind must not break the next.
  afterEach(async () => {
    await closePages();
    await cluster.fault({ heal: true });
  });

  async function openDemo(ip: string): Promise<MonitoredPage> {
    const session = await openPage(cluster.url);
    await session.page.waitForSelector('#status[data-kind="live"]');
    await session.page.getByLabel("IP address").fill(ip);
    await session.page.getByLabel("Request", { exact: true }).selectOption("GET /demo (demo)");
    return session;
  }

  it.runIf(isFull)("restart the owner, which then has a higher epoch", async () => {
    const { page, problems } = await openDemo("203.0.113.66");
    const send = async (): Promise<void> => {
      await getBadge(page, "TYO").click();
      await waitForText(page.locator("#sent"), /^TYO: allowed/);
    };
    for (let request = 0; request < 6; request += 1) {
      await send();
    }
    await click(page, "Inspect client");
    await waitForText(getFact(page, "Owner"), "TYO");
    await waitForText(getFact(page, "Epoch"), "1");
    await click(page, "Restart the owner");
    await waitForText(page.locator("#faults"), /^Restarted/);
    await send();
    await waitForText(getFact(page, "Epoch"), /^[2-9]$/);
    await page.waitForSelector("#events .moved");
    expect(problems).toEqual([]);
  });

  it("ban a client at every POP, lift the ban alone, and reset the counter", async () => {
    const { page, problems } = await openDemo("203.0.113.77");
    const urls: string[] = [];
    page.on("request", (request) => urls.push(request.url()));
    // Each POP is a button, so the keyboard is enough.
    for (const pop of POPS) {
      await getBadge(page, pop).press("Enter");
      // Samples may have claimed the client by the last request.
      await waitForText(page.locator("#sent"), new RegExp(`^${pop}: allowed`));
    }
    await click(page, "Inspect client");
    await waitForText(page.locator("#panel-title"), "ip=203.0.113.77");
    await act(page, "Ban");
    for (const pop of POPS) {
      await page.waitForSelector(`[data-pop="${pop}"] .badge.blocks`);
    }
    await act(page, "Lift ban");
    await page.waitForSelector("#events .released");
    await waitForText(getFact(page, "Blocked"), "No");
    await waitForText(page.locator("#notice"), /^Lifted the ban of ip=203\.0\.113\.77 under demo\./);
    await waitForText(getFact(page, "Usage"), `${POPS.length} of 10`);
    await act(page, "Reset counter");
    await waitForText(page.locator("#notice"), /^Reset the counter of ip=203\.0\.113\.77 under demo\./);
    await waitForText(getFact(page, "Usage"), "0 of 10");
    // URLs appear in logs, and a key may be a session or a token.
    expect(urls).toContainEqual(expect.stringContaining("/v1/reset"));
    expect([...urls, page.url()].filter((url) => url.includes("203.0.113.77"))).toEqual([]);
    expect(problems).toEqual([]);
  });

  it.runIf(isFull)("send bursts and crowds, cut and restore links, and report the results", async () => {
    const { page, problems } = await openDemo("203.0.113.200");
    const [sent, faults] = [page.locator("#sent"), page.locator("#faults")];
    await click(page, "Send 20");
    await waitForText(sent, "LHR: 10 allowed, 10 rejected.");
    await click(page, "Send 20");
    await waitForText(sent, "LHR: 0 allowed, 20 rejected.");
    await page.getByLabel("IP address").fill("198.51.100.1");
    await click(page, "Send a flash crowd");
    await waitForText(sent, /^25 clients at every POP: \d+ allowed/);
    await page.getByLabel("Disconnect POP").selectOption("TYO, Tokyo");
    await click(page, "Disconnect");
    await waitForText(faults, "Disconnected TYO from the owners.");
    await click(page, "Restore all links");
    await waitForText(faults, "All links are restored.");
    await page.getByLabel("IP address").fill("no address");
    await getBadge(page, "LHR").click();
    await waitForText(sent, /"ip" is "no address"; allowed/);
    expect(problems.filter((problem) => !problem.includes("400 (Bad Request)"))).toEqual([]);
  });
});
