/** Derives everything that several components show from the dashboard's state, once for each render. */

import type { AttributedRuleChange } from "../../../shared/protocol/manual-change.ts";
import type { LiveRule } from "../../api/logic/dashboard-stream.ts";
import type { ActiveManualChange } from "../logic/global-view.ts";
import { type ClientView, ClientViews, type Reports } from "./clients/client-views.ts";
import { type LimitedRow, listLimitedNow } from "./clients/denial-history.ts";
import { getClientId, listUnblockedHashes } from "./clients/known-status.ts";
import { getCurrentOverview, getPastOverview, type LimitedOverview } from "./clients/limited-overview.ts";
import type { SelectedClient } from "./clients/selected-client.ts";
import { buildOverview, type Overview } from "./snapshot.ts";
import {
  describeInvalidRules,
  describeOutages,
  describeOverloads,
  describeShedding,
  type SheddingNotice,
} from "./stream/health.ts";
import { describeHubErrors } from "./stream/refusals.ts";
import type { State } from "./stream/state.ts";
import { applyChanges } from "./stream/state-updates.ts";
import type { Span } from "./traffic/traffic.ts";

export interface Model {
  /** The Worker's time, as Unix time in milliseconds. */
  readonly now: number;
  /** One entry for each rule name, with the limit that is in effect. */
  readonly rules: ReadonlyMap<string, LiveRule>;
  readonly snapshot: Overview;
  /** The clients that hubs list individually. */
  readonly limited: readonly LimitedRow[];
  readonly current: LimitedOverview;
  /** The limited clients at the selected time, or `current` for the present. */
  readonly shown: LimitedOverview;
  readonly views: ClientViews;
  getReports(client: SelectedClient): Reports;
  /** Returns the state of a client, as every part of the page shows it. */
  getView(client: SelectedClient): ClientView;
  readonly activeChanges: readonly ActiveManualChange[];
  readonly ruleChanges: readonly AttributedRuleChange[];
  /** Problems of the limiter itself. */
  readonly problems: readonly string[];
  readonly shedding: readonly SheddingNotice[];
}

export interface Selection {
  readonly client: SelectedClient | undefined;
  readonly ruleFilter: string | undefined;
  /** The selected bar of the chart. `rejected` is `undefined` while the history is loading. */
  readonly past: (Span & { readonly rejected: number | undefined }) | undefined;
}

export function buildModel(state: State, { client, ruleFilter, past }: Selection, now: number): Model {
  const ruleChanges = applyChanges(state, now);
  state.series.advanceTo(now);
  const unblocked = listUnblockedHashes(state, now);
  state.everywhere.setUnblocked(unblocked);
  const limited = listLimitedNow(state, now).filter(({ hash }) => !unblocked.has(hash ?? ""));
  const current = getCurrentOverview(state, limited, now, ruleFilter);
  const rules = new Map<string, LiveRule>();
  for (const rule of state.rules.values()) {
    if (!rules.has(rule.name) || rule.plan === undefined) {
      rules.set(rule.name, rule);
    }
  }
  const shown = past && {
    ...getPastOverview(state, past.at, past.at + past.lengthMs, ruleFilter),
    deniedPerSecond: (1_000 * (past.rejected ?? 0)) / past.lengthMs,
    ...(past.rejected === undefined && { clients: undefined }),
  };

  const snapshot = buildOverview(state, client, now, ruleFilter);
  const views = new ClientViews(state, now);
  const listed = current.lines.flatMap((line) => (line.kind === "client" ? line.row : []));
  const rejectedById = new Map([...limited, ...listed].map((row) => [getClientId(row), row]));
  const busyById = new Map(snapshot.clients.map((row) => [getClientId(row), row]));
  const getReports = (one: SelectedClient): Reports =>
    one.hash === null
      ? {}
      : { rejected: rejectedById.get(getClientId(one)), busy: busyById.get(getClientId(one)) };

  return {
    now,
    views,
    getReports,
    getView: (one) => views.get(one, getReports(one)),
    rules,
    limited,
    current,
    ruleChanges,
    shown: shown ?? (state.beganAt === 0 ? { ...current, clients: undefined } : current),
    snapshot,
    activeChanges: state.everywhere.listActiveChanges(now),
    shedding: describeShedding(state, now),
    problems: [
      ...describeInvalidRules(state),
      ...describeHubErrors(state),
      ...describeOverloads(state, now),
      ...describeOutages(state, now),
    ],
  };
}
