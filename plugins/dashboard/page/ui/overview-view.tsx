/** The overview: headline figures, the traffic chart, limited clients, rules, locations and accuracy. */
import type { VNode } from "preact";
import { REGIONS } from "../../../../shared/places/region.ts";
import type { AccuracyStats } from "../../../accuracy/logic/messages.ts";
import { buildTableRows } from "../clients/client-table.ts";
import { countDeniedSince, listManualChanges } from "../clients/denial-history.ts";
import { HUB_LIST_MAX } from "../clients/limited-overview.ts";
import {
  formatApproxDuration,
  formatClock,
  formatCount,
  formatPercent,
  formatRate,
  roundToTwoDigits,
} from "../format.ts";
import { formatDate, formatTimeOfDay } from "../phrases.ts";
import { type PastDecisions, summarizePastDecisions } from "../traffic/past.ts";
import { DECISIONS, type DecisionKind, type DecisionTotals } from "../traffic/series.ts";
import {
  type Bar,
  findBusiestSpan,
  MINUTE_MS,
  RANGE_NAMES,
  RANGES,
  type RangeName,
  type Span,
  sumTraffic,
} from "../traffic/traffic.ts";
import { BarChart, Legend } from "./chart.tsx";
import { ClientTable, Headline } from "./clients.tsx";
import { Card, type Column, Empty, Meter, Stat, Table, type Tone } from "./common.tsx";
import { useDashboard } from "./context.ts";
import { TrafficMap } from "./map.tsx";
import { RulesCard } from "./rules.tsx";
import { WhatIfCard } from "./what-if.tsx";

const LIMITED_ROWS_MAX = 5;
/** The periods over which the current rates and the shares of decisions are averaged. */
const RATE_SECONDS = 5;
const SHARE_SECONDS = 60;

const LABEL_STEPS: Readonly<Record<RangeName, readonly number[]>> = {
  "2m": [15, 30, 60],
  "1h": [5, 10, 15, 30],
  "24h": [8, 16, 24, 48],
  "7d": [24, 48],
};

export function OverviewView(): VNode {
  const { store, model } = useDashboard();
  const { past, ui } = store;
  const bars = store.getBars();
  const span = past && findBusiestSpan(store.getTraffic(ui.ruleFilter) ?? [], past);
  const decisions = span && summarizePastDecisions(store.history.getCellsAt(span), span.lengthMs);
  const { lines } = model.shown;
  // A group must not be pushed out by single clients, because it is usually the attack.
  const groups = lines.filter(({ kind }) => kind === "group").slice(0, 2);
  const topLines = [
    ...lines.filter(({ kind }) => kind === "client").slice(0, LIMITED_ROWS_MAX - groups.length),
    ...groups,
  ];
  const rows = buildTableRows(store.state, topLines, past ? undefined : { ...model.snapshot, clients: [] });
  return (
    <>
      <Stats bars={bars} />
      <TrafficCard bars={bars} />
      {rows.length > 0 && (
        <Card title={<Headline />} actions={<a href={store.getLink("clients")}>View all clients</a>}>
          <ClientTable rows={rows} />
        </Card>
      )}
      <RulesCard />
      <div class="columns">
        <Card
          title="Locations"
          hint={`Requests per second at each POP${span ? ` at ${formatTimeOfDay(span.at, model.now)}` : ""}`}
        >
          <TrafficMap pastRates={decisions?.rates} />
        </Card>
        <DecisionsCard span={span} past={decisions} />
      </div>
      <div class="columns">
        <WhatIfCard />
        <AccuracyCard />
      </div>
    </>
  );
}

function Stats({ bars }: { readonly bars: readonly Bar[] | undefined }): VNode {
  const { store, model } = useDashboard();
  const { past, state, ui } = store;
  const range = RANGES[ui.range];
  const total = bars && sumTraffic(past ? bars.filter(({ at }) => at === past.at) : bars);
  const period = past ? `in the selected ${range.barName}` : `in the ${range.title}`;
  const rate = state.series.getTotals(RATE_SECONDS).all / RATE_SECONDS;
  const { clients, isEstimate, isAtLeast } = model.shown;
  const inRange = Math.max(
    clients ?? 0,
    countDeniedSince(state, model.now - range.bars * range.barMs, ui.ruleFilter),
  );
  return (
    <dl class="stats">
      <Stat
        label="Requests"
        value={total ? formatCount(total.requests) : "–"}
        note={past || rate === 0 ? period : `${period} · ${formatRate(rate)}/s now`}
      />
      <Stat
        label="Rejected"
        value={total ? formatCount(total.rejected) : "–"}
        note={
          total && total.requests > 0
            ? `${formatPercent(total.rejected / total.requests)} of requests`
            : period
        }
      />
      <Stat
        label={past ? "Limited clients" : "Limited clients now"}
        tone={clients ? "danger" : undefined}
        value={
          clients === undefined
            ? "–"
            : `${isEstimate ? `≈ ${formatCount(roundToTwoDigits(clients))}` : formatCount(clients)}${isAtLeast && clients > 0 ? "+" : ""}`
        }
        note={
          past ? period : `${inRange >= HUB_LIST_MAX ? "at least " : ""}${formatCount(inRange)} ${period}`
        }
      />
      <Health />
    </dl>
  );
}

function Health(): VNode {
  const { store, model } = useDashboard();
  const { connection, state } = store;
  const silent = [...state.silent.keys()];
  const [value, tone, note]: readonly [string, Tone | undefined, string] =
    connection.kind !== "live"
      ? ["Unknown", undefined, "waiting for the Worker"]
      : silent.length > 0
        ? ["Degraded", "warning", `no data from ${silent.join(", ")}`]
        : model.problems.length > 0
          ? ["Degraded", "danger", "Durable Objects are unreachable"]
          : ["Healthy", "good", `${state.counts.size} of ${REGIONS.length} regions reporting`];
  return <Stat label="Health" value={value} tone={tone} note={note} />;
}

function TrafficCard({ bars }: { readonly bars: readonly Bar[] | undefined }): VNode {
  const { store, model } = useDashboard();
  const { range: rangeName, ruleFilter } = store.ui;
  const { barMs, barName, title } = RANGES[rangeName];
  const isLive = rangeName === "2m";
  const changes = listManualChanges(store.state).filter(
    ({ rule }) => ruleFilter === undefined || rule === ruleFilter,
  );
  const isEmpty = bars?.every(({ requests }) => requests === 0);
  const ranges = (
    <fieldset class="segmented" aria-label="Time range">
      {RANGE_NAMES.map((name) => (
        <button
          key={name}
          type="button"
          aria-pressed={name === rangeName}
          onClick={() => store.update({ range: name, at: undefined })}
        >
          {RANGES[name].label}
        </button>
      ))}
    </fieldset>
  );
  return (
    <Card
      id="traffic"
      title={`Requests per ${barName}`}
      hint={
        isLive || isEmpty !== false
          ? undefined
          : "Select a bar to see which clients were limited at that time."
      }
      actions={
        <>
          <Legend hasChanges={changes.length > 0} />
          {ranges}
        </>
      }
    >
      {bars === undefined ? (
        <div class="chart">
          {store.historyError === undefined ? (
            <Empty title="Loading traffic…" />
          ) : (
            <Empty title="The history could not be loaded">
              Reason: {store.historyError}. The dashboard keeps trying. Select “2 min” for live traffic.
            </Empty>
          )}
        </div>
      ) : (
        <BarChart
          label={`Requests per ${barName}`}
          bars={bars}
          labelSteps={LABEL_STEPS[rangeName]}
          // Labels are at round times in the browser's time zone.
          getOrdinal={({ at }) => Math.floor((at - new Date(at).getTimezoneOffset() * MINUTE_MS) / barMs)}
          formatLabel={({ at }) =>
            isLive ? formatClock(at) : rangeName === "7d" ? formatDate(at) : formatTimeOfDay(at, at)
          }
          formatTitle={({ at }) =>
            isLive
              ? formatClock(at)
              : `${formatTimeOfDay(at, model.now)} to ${formatTimeOfDay(at + barMs, at)}`
          }
          countChanges={(bar) => changes.filter(({ at }) => at >= bar.at && at < bar.at + barMs).length}
          selected={store.past?.at}
          onSelect={isLive ? undefined : (at) => store.update({ at })}
        >
          {isEmpty && (
            <Empty title={`No requests in the ${title}`}>
              {store.cluster === undefined ? (
                "Send a request that matches a rule, and it appears here within a few seconds."
              ) : (
                <>
                  <a href={store.getLink("demo")}>Run the demo</a> to send some.
                </>
              )}
            </Empty>
          )}
        </BarChart>
      )}
    </Card>
  );
}

const DECISION_NAMES: Readonly<Record<DecisionKind, readonly [name: string, note: string, tone: Tone]>> = {
  credit: ["Counted locally", "no added latency", "good"],
  owner: ["Sent to the Durable Object", "adds a round trip", "accent"],
  blocked: ["Rejected locally", "no added latency", "danger"],
  degraded: ["Fallback", "Durable Object unreachable", "warning"],
};

function DecisionsCard({
  span,
  past,
}: {
  readonly span: Span | undefined;
  readonly past: PastDecisions | undefined;
}): VNode {
  const { store, model } = useDashboard();
  const { byDecision, all }: DecisionTotals = past ?? store.state.series.getTotals(SHARE_SECONDS);
  const recent = store.state.series.getTotals(RATE_SECONDS).byDecision;
  const { skew, claimed } = model.snapshot;
  const getRate = (kind: DecisionKind): number =>
    span ? (1_000 * byDecision[kind]) / span.lengthMs : recent[kind] / RATE_SECONDS;
  return (
    <Card
      id="decisions"
      title="How requests are decided"
      hint={span ? `At ${formatTimeOfDay(span.at, model.now)}` : "Share of the last minute, and current rate"}
    >
      <ul class="shares">
        {DECISIONS.map((kind) => {
          const [name, note, tone] = DECISION_NAMES[kind];
          const share = all < 0.5 ? undefined : byDecision[kind] / all;
          return (
            <li key={kind} data-decision={kind}>
              <span>
                {name} <span class="dim">· {note}</span>
              </span>
              <span>
                <span class="dim rate">{formatRate(getRate(kind))}/s</span>{" "}
                <b>{share === undefined ? "–" : formatPercent(share)}</b>
              </span>
              <Meter fraction={share ?? 0} tone={tone} />
            </li>
          );
        })}
      </ul>
      {span === undefined && claimed > 0 && (
        <p class="footnote">
          {formatCount(claimed)} {claimed === 1 ? "client is" : "clients are"} claimed, which means counted by
          a Durable Object.
          {skew &&
            ` A block reaches all POPs in ${formatApproxDuration(skew.medianMs)} (median), and took at most ${formatApproxDuration(skew.worstMs)}.`}
        </p>
      )}
    </Card>
  );
}

const ACCURACY_COLUMNS: readonly Column<AccuracyStats>[] = [
  { name: "Rule", class: "grow", render: ({ rule }) => rule },
  { name: "Allowed", class: "number", render: ({ admitted }) => formatCount(admitted) },
  { name: "Over", class: "number", render: ({ over }) => formatCount(over) },
  { name: "Under", class: "number", render: ({ under }) => formatCount(under) },
  {
    name: "Worst / max",
    class: "number",
    render: ({ worst, bound }) => (
      <span class={worst > bound ? "danger" : undefined}>
        +{formatCount(worst)} <span class="dim">/ +{formatCount(bound)}</span>
      </span>
    ),
  },
];

function AccuracyCard(): VNode | null {
  const { store } = useDashboard();
  const { ruleFilter } = store.ui;
  const stats =
    store.state.accuracy?.rules.filter(({ rule }) => ruleFilter === undefined || rule === ruleFilter) ?? [];
  if (stats.length === 0) {
    return null;
  }
  return (
    <Card title="Accuracy" hint="The limiter compared with an exact counter, for 1 % of clients">
      <Table
        id="accuracy"
        label="Accuracy"
        columns={ACCURACY_COLUMNS}
        rows={stats}
        getKey={({ rule }) => rule}
      />
      <p class="footnote">
        Over: allowed, but an exact counter would have rejected them. Under: the reverse. Worst: the largest
        overshoot of one client in one window, next to the guaranteed maximum.
      </p>
    </Card>
  );
}
