/** The statistics behind proposals: peak rates, bounded memory, and agreement between the dashboard and the replay. */
import { expect, it } from "vitest";
import { ClientClassifier } from "../../../../../cli/traffic/propose/classifier.ts";
import { DEFAULT_DESTINATION } from "../../../../../cli/traffic/propose/destination.ts";
import { createRequestClassifier } from "../../../../../cli/traffic/propose/groups.ts";
import { PeakTracker, WINDOW_NAMES, WINDOWS } from "../../../../../cli/traffic/propose/peak-rates.ts";
import { Proposer } from "../../../../../cli/traffic/propose/proposer.ts";
import { SiteProfiler } from "../../../../../cli/traffic/propose/site-profile.ts";
import { TopCounter } from "../../../../../cli/traffic/replay/collections/top-counter.ts";
import { Auditor } from "../../../../../plugins/accuracy/logic/auditor.ts";
import type { DemandSummary } from "../../../../../plugins/accuracy/logic/messages.ts";
import { Observations } from "../../../../../plugins/accuracy/logic/observations.ts";
import { decodeReport } from "../../../../../plugins/accuracy/logic/report.ts";
import type { LiveRule } from "../../../../../plugins/api/logic/dashboard-stream.ts";
import { buildProposal } from "../../../../../plugins/dashboard/page/rules/proposal.ts";
import { epochMs } from "../../../../../shared/time.ts";
import { getPeaks } from "../../../../../simulation/proposals/criteria.ts";
import { drawBelow, seededRandom } from "../../../../../simulation/tools/random.ts";
import { ruleWith } from "../../../shared/rules/rule-fixtures.ts";
import { readText } from "../logs/read-text.ts";
import { line, START, times } from "./log-lines.ts";

it.each([2, 30, 200])(
  "a peak is never underestimated, and covers at most 2/60 of a window too much (pauses of up to %i s)",
  (pause) => {
    const random = seededRandom(pause);
    let at = 0;
    const requests = Array.from({ length: 4_000 }, () => {
      at += drawBelow(random, pause + 1);
      return { at, client: "", method: "", path: "", status: 0 };
    });
    const tracker = new PeakTracker(requests[0]?.at ?? 0);
    for (const request of requests.slice(1)) {
      tracker.add(request.at);
    }
    for (const window of WINDOW_NAMES) {
      const exact = (length: number): number => getPeaks(requests, length).get("") ?? 0;
      const length = WINDOWS[window];
      expect(tracker.peaks[window], window).toBeGreaterThanOrEqual(exact(length));
      expect(tracker.peaks[window], window).toBeLessThanOrEqual(
        exact(length + Math.floor(length / 30) * Number(length > 60)),
      );
    }
  },
);

it("a busy client's peak stays exact while a flood of other clients is evicted", async () => {
  const log = times(500, (at) =>
    line(at % 5 ? `10.0.${at >> 8}.${at & 255}` : "192.0.2.1", at / 10, `GET /${at}`),
  );
  const { site } = new SiteProfiler();
  const classify = createRequestClassifier(site);
  const classifier = new ClientClassifier(site, undefined, 20);
  for (const entry of (await readText(log)).entries) {
    classifier.add(entry.client, entry.client, entry, classify(entry), (entry.at - START) / 1_000);
  }
  classifier.end();
  expect([classifier.legitimate.getBuckets("pages", "1m")[0]?.peak, classifier.cutAt]).toEqual([100, 1]);
});

it("among thousands of clients only the least active ones are sampled", async () => {
  const crowd = times(2_100, (at) => line(`10.0.${at >> 8}.${at & 255}`, 0, "GET /"));
  const late = times(6, (at) => line(`2001:db8::${at + 1}`, 1 + at, "GET /"));
  const { entries } = await readText(crowd + late);
  const requests = new TopCounter();
  for (const { client } of entries) {
    requests.add(client);
  }
  const profiler = new SiteProfiler();
  for (const entry of entries) {
    profiler.add(entry);
  }
  const proposer = new Proposer(profiler, requests);
  for (const entry of entries) {
    proposer.add(entry);
  }
  const [pages] = proposer.buildProposal(DEFAULT_DESTINATION, { files: [] }).rules;
  expect(pages).toMatchObject({ limit: 30, honest: 6, busiest: "2001:db8::/64" });
});

const RULE: LiveRule = {
  version: "",
  name: "pages",
  limit: 300,
  windowMs: 60_000,
  threshold: 4,
  algorithm: "sliding-window",
  mode: "enforce",
  guarantee: "",
  onFailure: "local",
};

it("the dashboard and the replay find the same clients in the same requests", async () => {
  const script = { agent: "curl/8", referer: "-" };
  const log = [
    times(41, (person) =>
      times(person + 1, (page) => line(`192.0.2.${person}`, 600 + page, `GET /p/${page}`)),
    ),
    ...[900, 2_000, 4_000].map((all, at) =>
      times(all, (page) => line(`192.0.2.${100 + at}`, 600 + (40 * page) / all, "GET /", script)),
    ),
  ];
  const entries = (await readText(log.join(""))).entries.sort((a, b) => a.at - b.at);
  const profiler = new SiteProfiler();
  for (const entry of entries) {
    profiler.add(entry);
  }
  const proposer = new Proposer(profiler, new TopCounter());
  const observations = new Observations("isolate", [ruleWith({ algorithm: "sliding-window", limit: 5_000 })]);
  const auditor = new Auditor();
  for (const [number, entry] of entries.entries()) {
    proposer.add(entry);
    const hi = Number(entry.client.split(".")[3]);
    observations.record({
      at: entry.at,
      ruleIndex: 0,
      hi,
      lo: 0,
      cost: 1,
      outcome: "admitted",
      isOverridden: false,
    });
    const bytes = entries[number + 1]?.at === entry.at ? undefined : observations.takeReport(0, entry.at);
    if (bytes === undefined) {
      continue;
    }
    const report = decodeReport(bytes);
    if (report.ok) {
      auditor.addReport(report.value, entry.at);
    }
    observations.onAcknowledged(0, bytes);
  }
  const later = epochMs(START + 3_600_000);
  auditor.advance(later);
  const [pages] = proposer.buildProposal(DEFAULT_DESTINATION, { files: [] }).rules;
  expect(pages).toMatchObject({ limit: 300, honest: 41, suspects: [4_000, 2_000, 900] });
  const page = buildProposal({ ...RULE, limit: 5_000 }, auditor.getDemand(later) as DemandSummary, []);
  expect(page.words).toContain("It would reject 3 audited clients, at up to 4,000 a minute.");
  expect(page.line).toBe('candidate = { limit = 300, window = "1m" }');
});

it("one client does not set the dashboard's limit, and is reported with the limit that would allow it", () => {
  const few = { share: 0.01, clients: 2, peaks: [400, 3] };
  expect(buildProposal({ ...RULE, mode: "shadow" }, few, [700])).toEqual({
    words:
      "Proposed: 200 a minute. " +
      "It would reject 1 audited client, at up to 400 a minute. A limit of 500 would allow that rate. " +
      "It would reject 1 regular client, at up to 700 a minute. A limit of 800 would allow that rate. " +
      "This is based on only 2 audited clients (1 in 100). Replay an access log to include all clients. " +
      'Try it with mode = "shadow":',
    line: "limit = 200",
  });
  expect(buildProposal(RULE, { ...few, clients: 0, peaks: [] }, [])).toEqual({ words: "", line: "" });
});

it("the dashboard's limit fits clients of any size, even if their smallest peaks are missing", () => {
  const demand = { share: 0.01, clients: 2_000, peaks: new Array(512).fill(50_000) };
  expect(buildProposal({ ...RULE, mode: "shadow" }, demand, []).line).toBe("limit = 500000");
});
