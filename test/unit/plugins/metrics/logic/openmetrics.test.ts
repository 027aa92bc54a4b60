/** The OpenMetrics output lists each family once, groups its samples, and escapes labels. */
import { describe, expect, it } from "vitest";
import packageJson from "../../../../../package.json" with { type: "json" };
import { OUTCOMES } from "../../../../../plugins/metrics/logic/messages.ts";
import { formatOpenMetrics, METRICS } from "../../../../../plugins/metrics/logic/openmetrics.ts";
import { DEGRADED_CAUSES } from "../../../../../plugins/metrics/logic/outcomes.ts";
import { decodeReport, encodeReport } from "../../../../../plugins/metrics/logic/report.ts";
import { Reports } from "../../../../../plugins/metrics/logic/reports.ts";
import { Tally } from "../../../../../plugins/metrics/logic/tally.ts";
import { createRefusal } from "../../../../../shared/isolate/decision.ts";
import { VERSION } from "../../../../../shared/version.ts";
import { CITY_PLACES } from "../../../../../simulation/simulator/plan.ts";
import { World } from "../../../../../simulation/simulator/world.ts";
import { seededRandom } from "../../../../../simulation/tools/random.ts";
import { readRules } from "../../../../../simulation/tools/read-rules.ts";
import { ruleWith } from "../../../shared/rules/rule-fixtures.ts";
import { AuditedIsolate } from "../../../support/audited-isolate.ts";
import { T0 } from "../../../support/test-owner.ts";

const rule = ruleWith({ name: 'lo"g\\in', mode: "enforce" });
const shadow = ruleWith({ name: "quiet", mode: "shadow", limit: 3, ruleId: "b".repeat(16) });

/** Returns the metrics of a hub after one isolate has reported every kind of counter. */
function buildHubMetrics() {
  const tally = new Tally([rule, shadow]);
  const denied = { ...createRefusal(rule), how: "owner" as const };
  tally.countDecision(denied);
  tally.countDecision({ ...denied, admitted: true });
  tally.countDecision({ ...denied, admitted: true });
  tally.countDecision({ ...denied, how: "degraded", admitted: true, cause: "overloaded" });
  tally.countDecision({ ...createRefusal(shadow), how: "blocked", admitted: true });
  tally.countUnlimited();
  tally.countFault();
  tally.countAnnouncements(4);
  tally.countBusyReply();
  const paid = Float64Array.from([0, 5]);
  tally.drainPaidByLease(paid);
  paid[1] = (paid[1] ?? 0) + 2;
  tally.drainPaidByLease(paid);
  for (const ms of [3, 5, 80, 9_000]) {
    tally.countRoundTrip(ms);
  }
  const { rules, ...counted } = tally.toReading(tally.snapshot());
  const report = decodeReport(
    encodeReport({
      source: "isolate.1",
      seq: 1,
      ...counted,
      // A stored report can have a second extra counter, which no metric shows.
      rules: rules.map((one) => (one.name === rule.name ? { ...one, further: [0, 2] } : one)),
      pop: "LHR",
      watchAgeMs: 1_500,
      entries: 7,
      capacity: 100,
      replacements: 2,
      thresholds: [
        ["follows", 4],
        ["follows", 2],
        ["follows", 3],
      ],
      keys: [],
    }),
  );
  const reports = new Reports();
  if (report.ok) {
    reports.addReport(report.value, T0);
  }
  return { ...reports.getMetrics(T0), found: new Map([["follows", 6]]), shedding: [] };
}

const accuracy = { rule: "quiet", admitted: 50, over: 2, under: 1, worst: 2, bound: 6 };

describe("the OpenMetrics output", () => {
  const text = formatOpenMetrics(
    [
      ["weur", buildHubMetrics()],
      ["enam", undefined],
    ],
    [accuracy],
  );
  const lines = text.split("\n");

  it("has a UNIT line for exactly the families whose names end in a unit", () => {
    const units = lines.flatMap((line) => line.match(/^# TYPE (\w+_seconds) /)?.[1] ?? []);
    expect(units).not.toEqual([]);
    expect(lines.filter((line) => line.startsWith("# UNIT"))).toEqual(
      units.map((name) => `# UNIT ${name} seconds`),
    );
  });

  it("has a sample for each reported counter", () => {
    const samples = lines.filter((line) => line !== "" && !line.startsWith("#"));
    expect(samples).toEqual([
      'onecount_decisions_total{rule="lo\\"g\\\\in",mode="enforce",decision="owner",admitted="false",region="weur"} 1',
      'onecount_decisions_total{rule="lo\\"g\\\\in",mode="enforce",decision="owner",admitted="true",region="weur"} 2',
      'onecount_decisions_total{rule="lo\\"g\\\\in",mode="enforce",decision="degraded",admitted="true",region="weur"} 1',
      'onecount_decisions_total{rule="quiet",mode="shadow",decision="blocked",admitted="true",region="weur"} 1',
      'onecount_unlimited_total{region="weur"} 1',
      'onecount_faults_total{region="weur"} 1',
      'onecount_unread_costs_total{region="weur"} 0',
      'onecount_degraded_total{rule="lo\\"g\\\\in",mode="enforce",cause="overloaded",region="weur"} 1',
      'onecount_ahead_total{rule="quiet",mode="shadow",region="weur"} 7',
      'onecount_threshold{rule="follows",region="weur"} 2',
      'onecount_found_total{rule="follows",region="weur"} 6',
      ...[
        ["0.005", 2],
        ["0.01", 2],
        ["0.025", 2],
        ["0.05", 2],
        ["0.1", 3],
        ["0.25", 3],
        ["0.5", 3],
        ["1.0", 3],
        ["2.5", 3],
        ["+Inf", 4],
      ].map(([le, count]) => `onecount_owner_ask_seconds_bucket{region="weur",le="${le}"} ${count}`),
      'onecount_owner_ask_seconds_count{region="weur"} 4',
      'onecount_owner_ask_seconds_sum{region="weur"} 9.088',
      'onecount_owner_busy_total{region="weur"} 1',
      'onecount_announcements_heard_total{region="weur"} 4',
      'onecount_table_replacements_total{region="weur"} 2',
      'onecount_table_entries{pop="LHR",region="weur"} 7',
      'onecount_table_capacity{pop="LHR",region="weur"} 100',
      'onecount_isolates{pop="LHR",region="weur"} 1',
      'onecount_watch_age_seconds{pop="LHR",region="weur"} 1.5',
      'onecount_hub_up{region="weur"} 1',
      'onecount_hub_up{region="enam",cause="deadline"} 0',
      'onecount_accuracy_admitted_total{rule="quiet"} 50',
      'onecount_accuracy_over_total{rule="quiet"} 2',
      'onecount_accuracy_under_total{rule="quiet"} 1',
      'onecount_accuracy_worst{rule="quiet"} 2',
      'onecount_accuracy_bound{rule="quiet"} 6',
      `onecount_build_info{version="${VERSION}",schema="2"} 1`,
    ]);
  });

  it("declares each family once before its samples, and ends with # EOF", () => {
    const families = lines.filter((line) => line.startsWith("# TYPE ")).map((line) => line.split(" ")[2]);
    expect(families).toEqual(METRICS.map(({ name }) => name));
    let family = "";
    for (const line of lines) {
      if (line.startsWith("# TYPE ")) {
        family = line.split(" ")[2] ?? "";
      } else if (line !== "" && !line.startsWith("#")) {
        expect(line.startsWith(family)).toBe(true);
      }
    }
    expect(text.endsWith("\n# EOF\n")).toBe(true);
  });

  it("has no duplicate series for a rule that ran in shadow mode before it was enforced", () => {
    const versions = [
      ruleWith({ name: "login", mode: "shadow" }),
      ruleWith({ name: "login", mode: "enforce" }),
    ];
    const counted = versions.map(({ ruleId, name, mode }) => ({
      version: ruleId,
      name,
      mode,
      counts: OUTCOMES.map(() => 1),
      degraded: DEGRADED_CAUSES.map(() => 1),
      further: [1, 1],
    }));
    const region = { ...buildHubMetrics(), rules: counted };
    const series = formatOpenMetrics([["weur", region]], [])
      .split("\n")
      .filter((line) => line.startsWith("onecount_"))
      .map((line) => line.slice(0, line.lastIndexOf(" ")));
    expect(series.filter((one, index) => series.indexOf(one) !== index)).toEqual([]);
  });

  it.each([
    ["the requests that a lease paid for", { lease: "auto", grace: 0 }],
    ["no requests if leases are off", { lease: 0, grace: 0 }],
  ])("counts in onecount_ahead_total %s", (_, fields) => {
    const rules = readRules([{ limit: 100, window: "1m", threshold: 4, ...fields }]);
    const world = new World({ rules, places: CITY_PLACES.slice(0, 1), random: seededRandom(1) });
    const observed = new AuditedIsolate(world);
    const tally = new Tally(rules);
    const decisionSources = Array.from({ length: 30 }, () => {
      const decision = observed.request("ip=1");
      tally.countDecision(decision);
      return decision.how;
    });
    tally.drainPaidByLease(observed.isolate.clients.paidByLease);
    const [counted] = tally.toReading(tally.snapshot()).rules;
    // The local allowance paid for three requests.
    const fromLease = decisionSources.filter((how) => how === "credit").length - 3;
    expect(counted?.further).toEqual([fromLease]);
    expect(fromLease > 0).toBe(fields.lease === "auto");
  });

  it("reports the version in package.json", () => {
    expect(VERSION).toBe(packageJson.version);
  });
});
