/** The accuracy plug-in: the reports that isolates send about audited keys, and the auditor object that stores them. */
import { beforeEach, describe, expect, it } from "vitest";
import { AUDIT_REPORTS_MAX, AUDIT_RETENTION } from "../../../plugins/accuracy/audit.ts";
import { AuditSelection } from "../../../plugins/accuracy/logic/audit-selection.ts";
import { AUDIT_WAIT } from "../../../plugins/accuracy/logic/auditor.ts";
import { OBSERVE_INTERVAL } from "../../../plugins/accuracy/logic/observations.ts";
import { type AccuracyReport, decodeReport, encodeReport } from "../../../plugins/accuracy/logic/report.ts";
import { KeyHasher } from "../../../shared/keys/key.ts";
import { ClientAddress } from "../../../shared/request/address.ts";
import { getAuditorName } from "../../../shared/rules/ids/owner-name.ts";
import type { Rule } from "../../../shared/rules/rule.ts";
import { durationMs } from "../../../shared/time.ts";
import { deriveSecret } from "../../../worker/engine/config/secret.ts";
import {
  type DefaultWorker,
  type Deployment,
  deploy,
  type Isolate,
  MINUTE,
  type Rules,
  SECOND,
} from "../support/deployment.ts";
import { ADMIN_TOKEN, getEngine } from "../support/single-rule.ts";

/** The start of a minute. */
const T0 = 30_000_000 * MINUTE;
const W0 = 30_000_000;

let site: Deployment;
let caller: Isolate<DefaultWorker>;
beforeEach(async () => {
  site = await deploy({ start: T0, env: { ADMIN_TOKEN } });
  caller = site.startIsolate();
});

const listRows = (): string[] => site.objects("auditor").flatMap(({ storage }) => [...storage.rows.keys()]);

/** Creates an auditor that has just received its first report, so it evaluates the windows from T0 + 1 min on. */
async function newAuditor(version = "0000000000000001") {
  const rule = {
    version,
    name: "login",
    algorithm: "fixed-window" as const,
    limit: 10,
    threshold: 4,
    grid: { lengthMs: durationMs(MINUTE), offsetMs: durationMs(0) },
  };
  const auditor = caller.object(getAuditorName(version));
  const report = (overrides: Partial<AccuracyReport>) =>
    auditor.observe(
      encodeReport({ source: "a", seq: 1, rule, stepMs: durationMs(1_000), windows: [], ...overrides }),
    );
  await report({ source: "first" });
  return { auditor, version, report };
}

/** Returns an observation of one client in one window, with all requests in one time step. */
const createObservation = (admitted: number, window = W0 + 1): AccuracyReport["windows"][number] => ({
  key: "0123456789abcdef",
  offsetMs: durationMs(0),
  window,
  complete: true,
  rows: [[0, 1, admitted, 0, 0]],
});

const advanceToEvaluation = (): Promise<void> => site.advanceTo(T0 + 2 * MINUTE + AUDIT_WAIT);

describe("the auditor of a rule", () => {
  it("loses no report when it is evicted at any point, and counts a repeated report once", async () => {
    const { auditor, report } = await newAuditor();
    await site.advanceTo(T0 + MINUTE + 1_000);
    for (let repeated = 0; repeated < 3; repeated += 1) {
      expect(await report({ windows: [createObservation(10)] })).toBe(true);
      site.resetObjects();
    }
    await report({ source: "b", windows: [createObservation(3)] });
    site.resetObjects();
    await advanceToEvaluation();
    const demand = { share: 0.01, clients: 1, peaks: [13] };
    const figures = { rule: "login", admitted: 13, over: 3, under: 0, worst: 3, bound: 3, demand };
    expect(await auditor.accuracy()).toEqual(figures);
    site.resetObjects();
    expect(await auditor.accuracy()).toEqual(figures);
  });

  // The auditor also stores the report that `newAuditor` sent.
  it.each([
    [AUDIT_REPORTS_MAX - 1, AUDIT_REPORTS_MAX],
    [AUDIT_REPORTS_MAX + 5, 7],
  ])(
    "counts each of %i reports exactly once after an eviction, and stores at most %i rows",
    async (reports, maxRows) => {
      const { auditor, report } = await newAuditor();
      await site.advanceTo(T0 + MINUTE + 1_000);
      for (let seq = 1; seq <= reports; seq += 1) {
        await report({ seq, windows: [createObservation(1)] });
      }
      await report({ seq: 3, windows: [createObservation(1)] });
      const rows = listRows().filter((name) => name.startsWith("audit:"));
      expect(rows.length).toBeLessThanOrEqual(maxRows);
      site.resetObjects();
      await advanceToEvaluation();
      expect(await auditor.accuracy()).toMatchObject({ admitted: reports, over: reports - 10 });
    },
  );

  it("returns no figures before the first report, and refuses a malformed report", async () => {
    const fresh = caller.object(getAuditorName("never-heard-of"));
    expect(await fresh.accuracy()).toBeNull();
    expect(await fresh.observe(new Uint8Array([1, 2, 3]))).toBe(false);
  });

  it("starts over if its stored state is unreadable", async () => {
    const { report } = await newAuditor();
    site.objects("auditor")[0]?.storage.kv.put("audit:state", new Uint8Array([0xc1]));
    site.resetObjects();
    await site.advanceTo(T0 + MINUTE + 1_000);
    expect(await report({ windows: [createObservation(1)] })).toBe(true);
  });

  it("deletes all its data once no report has arrived for the retention period", async () => {
    const { auditor, report } = await newAuditor();
    await report({ windows: [createObservation(1)] });
    await site.advanceTo(T0 + AUDIT_RETENTION - SECOND);
    expect(await auditor.accuracy()).not.toBeNull();
    await site.advanceTo(T0 + AUDIT_RETENTION + SECOND);
    expect([listRows().length, await auditor.accuracy()]).toEqual([0, null]);
  });
});

/** Splits 5,000 IP addresses into those that are audited under this secret and rule, and the others. */
async function splitAddresses(secret: string, rule: Rule) {
  const sample = new AuditSelection(await deriveSecret("sample", secret));
  const hasher = new KeyHasher(await deriveSecret("keys", secret), rule.ruleId);
  const found = { audited: [] as string[], others: [] as string[] };
  for (let n = 0; n < 5_000; n += 1) {
    const ip = `10.0.${n >> 8}.${n & 255}`;
    hasher.tag(new ClientAddress().read(ip).toKey(rule.ipv6Prefix));
    (sample.has(hasher.hi, hasher.lo) ? found.audited : found.others).push(ip);
  }
  return found;
}

describe("an isolate", () => {
  const api = {
    match: { path: "/**" },
    limit: 3,
    window: "30d",
    algorithm: "fixed-window",
    threshold: 2,
    lease: 0,
    grace: 0,
  } as const;

  async function startReporter(rules: Rules = { api }) {
    const worker = site.startIsolate("LHR", { rules });
    const rule = (await getEngine(worker)).rules.find(({ name }) => name === "api") as Rule;
    return { worker, rule, ...(await splitAddresses(worker.env.KEY_SECRET as string, rule)) };
  }

  /** Returns the reports that were sent, including lost ones. */
  const listReports = (): AccuracyReport[] =>
    site.network.calls({ method: "observe" }).map(({ args }) => {
      const report = decodeReport(args[0] as Uint8Array);
      if (!report.ok) {
        throw new Error(report.error);
      }
      return report.value;
    });

  it("reports the decisions for audited keys only, in the background after OBSERVE_INTERVAL", async () => {
    const { worker, rule, audited, others } = await startReporter();
    const [ip] = audited as [string];
    const statuses: number[] = [];
    for (let sent = 0; sent < 5; sent += 1) {
      statuses.push((await worker.fetch("/", { ip })).status);
      await worker.fetch("/", { ip: others[0] as string });
    }
    expect(statuses).toEqual([200, 200, 200, 429, 429]);
    await site.advanceTo(T0 + OBSERVE_INTERVAL - 1);
    expect(listReports()).toEqual([]);
    await site.advance(2);
    const reports = listReports();
    expect(reports).toMatchObject([
      { seq: 1, rule: { version: rule.ruleId }, windows: [{ complete: true }] },
    ]);
    const [{ windows } = { windows: [] }] = reports;
    expect(windows.flatMap(({ rows }) => rows.map(([, ...row]) => row))).toEqual([[1, 3, 2, 0]]);
  });

  it("resends the same report if the auditor is unreachable, and then sends newer observations", async () => {
    const { worker, audited } = await startReporter();
    site.network.fail({ method: "observe", times: 1 });
    await worker.fetch("/", { ip: audited[1] as string });
    await site.advance(OBSERVE_INTERVAL + 1);
    await worker.fetch("/", { ip: audited[2] as string });
    await site.advance(2 * OBSERVE_INTERVAL);
    const reports = listReports();
    expect(reports.map(({ seq, windows }) => [seq, windows.length])).toEqual([
      [1, 1],
      [1, 1],
      [2, 1],
    ]);
    expect(reports[1]).toEqual(reports[0]);
    expect(reports.map(({ lostUntil }) => lostUntil)).toEqual([undefined, undefined, undefined]);
  });

  it("dates a request as its distant owner does, so that an exact rule shows no overshoot", async () => {
    const rules = { api: { match: api.match, limit: 1, window: "1s", algorithm: "fixed-window" } } as const;
    const { worker, rule, audited } = await startReporter(rules);
    const tokyo = site.startIsolate("NRT", { rules });
    // Some requests are granted at the end of a window, and their replies arrive in the next.
    for (let sent = 0; sent < 80; sent += 1) {
      await Promise.all([
        (sent === 0 ? worker : tokyo).fetch("/", { ip: audited[0] as string }),
        site.advance(sent % 2 === 0 ? 500 : 2_470),
      ]);
    }
    await site.advance(2 * MINUTE);
    const [totals] = await caller.run(() =>
      caller.onecount.load("internals").fetchAccuracy(caller.env as never, [{ version: rule.ruleId }]),
    );
    expect(totals?.admitted).toBeGreaterThan(0);
    expect(totals?.over).toBe(0);
  });

  it("does not report a request that another rule rejected", async () => {
    const all = {
      ...api,
      match: { methods: ["POST"] },
      limit: 1,
      threshold: 1,
      key: ["header:x-all"],
    } as const;
    const { worker, audited } = await startReporter({ all, api: { ...api, limit: 4 } });
    const ip = audited[0] as string;
    const post = { ip, method: "POST", headers: { "x-all": "1" } };
    const responses = [await worker.fetch("/", post), await worker.fetch("/", post)];
    expect(responses.map(({ status }) => status)).toEqual([200, 429]);
    await site.advance(OBSERVE_INTERVAL);
    const rows = listReports()
      .filter(({ rule }) => rule.name === "api")
      .flatMap(({ windows }) => windows.flatMap((window) => window.rows.map(([, ...row]) => row)));
    expect(rows).toEqual([[1, 1, 0, 0]]);
  });
});

describe("fetchAccuracy", () => {
  const fetchAccuracy = (rules: readonly { version: string }[], env = caller.env) =>
    caller.run(() => caller.onecount.load("internals").fetchAccuracy(env as never, rules));

  it("returns the figures of audited rules, and omits auditors that fail or time out", async () => {
    const { report, version } = await newAuditor();
    await site.advanceTo(T0 + MINUTE + 1_000);
    await report({ windows: [createObservation(11)] });
    await advanceToEvaluation();
    const rules = [{ version }, { version: "ffffffffffffffff" }];
    expect(await fetchAccuracy(rules)).toMatchObject([{ rule: "login", admitted: 11, over: 1 }]);
    const plan = await newAuditor("0000000000000002");
    await site.advanceTo(T0 + 4 * MINUTE);
    await plan.report({ windows: [createObservation(12, W0 + 5)] });
    await site.advanceTo(T0 + 10 * MINUTE);
    expect(await fetchAccuracy([...rules, { version: plan.version }])).toMatchObject([
      { rule: "login", admitted: 23, over: 3, worst: 2 },
    ]);
    expect(await fetchAccuracy(rules, { KEY_OWNER: { getByName: () => ({}) } })).toEqual([]);
    for (const fault of ["fail", "cut"] as const) {
      const heal = site.network[fault]({ to: "auditor" });
      expect(await fetchAccuracy(rules)).toEqual([]);
      heal();
    }
  });
});
