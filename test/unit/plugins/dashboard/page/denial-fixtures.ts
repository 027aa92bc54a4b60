/** Builds a dashboard state with rejected clients, as the live stream would. */

import type { LimitedClients, LiveRule } from "../../../../../plugins/api/logic/dashboard-stream.ts";
import { createState, type State } from "../../../../../plugins/dashboard/page/stream/state.ts";
import { applyMessage } from "../../../../../plugins/dashboard/page/stream/state-updates.ts";
import type { DenialPeriodView } from "../../../../../plugins/metrics/logic/messages.ts";

export const T0 = Date.UTC(2026, 11, 24, 3, 12);
const createRule = (name: string, limit: number): LiveRule => ({
  version: name.padEnd(16, "0"),
  name,
  limit,
  windowMs: 60_000,
  threshold: 4,
  algorithm: "sliding-window",
  mode: "enforce",
  guarantee: "",
  onFailure: "local",
});
export const RULES = [createRule("search", 20), createRule("api", 100)];

export const createHash = (client: number): string => client.toString(16).padStart(32, "0");
export const createPeriod = (client: number, fields: Partial<DenialPeriodView> = {}): DenialPeriodView => ({
  rule: RULES[0]?.version ?? "",
  name: "search",
  hash: createHash(client),
  others: [],
  key: `ip=203.0.113.${client}`,
  since: T0,
  last: T0 + 9_000,
  denied: 2,
  perSecond: 1,
  pops: { LHR: 2 },
  about: { path: "GET /search", country: "", agent: "botnet/1" },
  ...fields,
});

export const createLimitedMessage = (at: number, clients: readonly DenialPeriodView[]): LimitedClients => ({
  kind: "limited",
  ruleChanges: [],
  shedding: [],
  at,
  region: "weur",
  clients,
  adrift: [],
  changes: [],
});

export function createStateWith(clients: readonly DenialPeriodView[]): State {
  const state = createState();
  applyMessage(state, { kind: "hello", mayChange: true, now: T0, pop: "LHR", rules: RULES });
  applyMessage(state, createLimitedMessage(T0 + 10_000, clients));
  return state;
}
export const NOW = T0 + 10_000;
export const customer = createPeriod(200, {
  rule: RULES[1]?.version ?? "",
  name: "api",
  key: "header:x-api-key=ac*",
  denied: 80,
  perSecond: 4 / 3,
  since: T0 - 60_000,
  about: null,
});
