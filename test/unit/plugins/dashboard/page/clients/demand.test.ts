/** The dashboard's description of a client's request rate, and of what an unblock would achieve. */
import { describe, expect, it } from "vitest";
import {
  describeDemand,
  describeForecast,
  getForecast,
} from "../../../../../../plugins/dashboard/page/clients/demand.ts";
import { listLimitedNow } from "../../../../../../plugins/dashboard/page/clients/denial-history.ts";
import { applyMessage } from "../../../../../../plugins/dashboard/page/stream/state-updates.ts";
import type { DenialPeriodView } from "../../../../../../plugins/metrics/logic/messages.ts";
import { createStateWith, customer, NOW, T0 } from "../denial-fixtures.ts";

describe("the forecast for an unblock", () => {
  const createRow = (fields: Partial<DenialPeriodView>) => {
    const [row] = listLimitedNow(createStateWith([{ ...customer, ...fields }]), NOW);
    if (row === undefined) {
      throw new Error("no client is limited");
    }
    return row;
  };

  it("is based on the client's request rate, and suggests a sufficient limit", () => {
    const row = createRow({});
    const forecast = getForecast(row, NOW);
    expect(describeDemand(row, NOW)).toBe("about 180 per minute");
    expect(forecast && describeForecast(row, forecast)).toBe(
      "This client sends about 180 per minute, and its limit is 100. At this rate it is over the limit again after about 33 s.",
    );
    expect(forecast?.sufficientLimit).toBe(200);
  });

  it("is unknown after a burst under a monthly quota, and is the average after a day", () => {
    const describeMonthly = (since: number, denied: number): string => {
      const row = createRow({ since, last: NOW, denied, pops: { LHR: denied }, perSecond: 2 });
      return describeDemand({ ...row, quota: row.quota && { ...row.quota, windowMs: 30 * 86_400_000 } }, NOW);
    };
    expect(describeMonthly(NOW - 500, 13)).toBe("");
    expect(describeMonthly(NOW - 86_400_000, 100)).toBe("about 3,100 per 30d");
  });

  it("is unknown if the client sends no requests", () => {
    expect(describeDemand(createRow({ perSecond: 0, since: NOW - 9_000 }), NOW)).toBe("");
  });

  it("is unknown once the client has stopped, though its region has not reported since", () => {
    const row = createRow({ perSecond: 4, last: NOW });
    expect(describeDemand(row, NOW + 59_000)).toMatch(/^about \d+ per minute$/);
    expect(describeDemand(row, NOW + 60_000)).toBe("");
    expect(getForecast(row, NOW + 60_000)).toBeUndefined();
  });

  it("uses the client's override as its limit", () => {
    const state = createStateWith([customer]);
    const change = {
      at: T0 - 90_000,
      by: "25bf8e1a",
      what: "override",
      rule: "api",
      seconds: 3_600,
      limit: 500,
    };
    applyMessage(state, {
      kind: "limited",
      ruleChanges: [],
      shedding: [],
      at: NOW,
      region: "enam",
      clients: [],
      adrift: [],
      changes: [{ ...change, hash: customer.hash, key: customer.key }],
    });
    expect(listLimitedNow(state, NOW)[0]?.quota?.limit).toBe(500);
  });
});
