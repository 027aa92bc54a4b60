/** The usage of each client in a month, for rules that record it. */
import type { VNode } from "preact";
import { useEffect, useState } from "preact/hooks";
import { fetchRoute } from "../admin.ts";
import { formatCount, formatPercent, getErrorMessage, pluralize } from "../format.ts";
import { type Bar, DAY_MS } from "../traffic/traffic.ts";
import { BarChart, Legend } from "./chart.tsx";
import {
  Card,
  type Column,
  Empty,
  ErrorText,
  Key,
  Meter,
  Select,
  Stat,
  sortRows,
  Table,
  useSorting,
} from "./common.tsx";
import { useDashboard, useTask } from "./context.ts";

const ROWS_MAX = 100;
/** Collectors receive new data at this interval. */
const POLL_INTERVAL_MS = 10_000;
const MONTHS = 12;

interface UsageReport {
  /** `null` if only one of the two collectors was reachable. */
  readonly differs: readonly string[] | null;
  /** The number of clients whose latest usage may be missing. */
  readonly pending?: number;
  readonly usage: readonly {
    readonly key: string;
    readonly from: string;
    readonly admitted: number;
    readonly denied: number;
  }[];
}

interface ClientUsage {
  readonly key: string;
  allowed: number;
  rejected: number;
}

const monthFormat = new Intl.DateTimeFormat("en", { month: "long", year: "numeric", timeZone: "UTC" });
const dayFormat = new Intl.DateTimeFormat("en", { month: "short", day: "numeric", timeZone: "UTC" });

export function UsageView(): VNode {
  const { store, model } = useDashboard();
  const [selected, setSelected] = useState("");
  const [monthsAgo, setMonthsAgo] = useState(0);
  const { ruleFilter } = store.ui;
  const rules = [...model.rules.values()].flatMap(({ name, usage }) =>
    usage && (ruleFilter ?? name) === name ? name : [],
  );
  const rule = rules.includes(selected) ? selected : rules[0];
  if (rule === undefined) {
    return (
      <div class="card">
        {store.state.beganAt === 0 ? (
          <Empty title="Loading rules…" />
        ) : (
          <Empty
            title={
              ruleFilter === undefined
                ? "No rule records usage"
                : `The rule ${ruleFilter} does not record usage`
            }
          >
            Set <code>usage: true</code> on a rule and deploy. You can then see and export each customer’s
            usage here.
          </Empty>
        )}
      </div>
    );
  }
  const today = new Date(model.now);
  const getMonthStart = (ago: number): number => Date.UTC(today.getUTCFullYear(), today.getUTCMonth() - ago);
  const [from, to] = [getMonthStart(monthsAgo), getMonthStart(monthsAgo - 1)];
  const route = `usage?${new URLSearchParams({ rule, from: new Date(from).toISOString(), to: new Date(to).toISOString() })}`;
  return (
    <>
      <div class="toolbar">
        <Select
          label="Rule with usage"
          isLabelHidden
          value={rule}
          options={rules.map((name) => [name, `Rule: ${name}`])}
          onChange={setSelected}
        />
        <Select
          label="Month"
          isLabelHidden
          value={monthsAgo}
          options={Array.from({ length: MONTHS }, (_, ago) => [ago, monthFormat.format(getMonthStart(ago))])}
          onChange={setMonthsAgo}
        />
        <ExportButton
          route={route}
          fileName={`usage-${rule}-${new Date(from).toISOString().slice(0, 7)}.csv`}
        />
      </div>
      <Report key={route} route={route} from={from} to={to} />
    </>
  );
}

function ExportButton({ route, fileName }: { readonly route: string; readonly fileName: string }): VNode {
  const { store } = useDashboard();
  const task = useTask();
  // A plain link cannot send the token.
  const download = async (): Promise<void> => {
    const response = await fetchRoute(store.requireAccess(), `${route}&format=csv`);
    const href = URL.createObjectURL(await response.blob());
    Object.assign(document.createElement("a"), { href, download: fileName }).click();
    setTimeout(() => URL.revokeObjectURL(href), 60_000);
  };
  return (
    <div class="actions">
      <ErrorText text={task.error && `The export failed: ${task.error}`} />
      <button type="button" aria-disabled={task.isRunning} onClick={() => task.run(download)}>
        Export CSV
      </button>
    </div>
  );
}

interface UsageSummary {
  readonly days: readonly Bar[];
  /** The highest usage first. */
  readonly clients: readonly ClientUsage[];
  readonly isComplete: boolean;
  /** The past days on which the collectors disagree. */
  readonly differingDays: readonly string[];
  readonly pending: number;
}

function summarize({ usage, differs, pending = 0 }: UsageReport, from: number, to: number): UsageSummary {
  const days = Array.from({ length: (to - from) / DAY_MS }, (_, day) => ({
    at: from + day * DAY_MS,
    requests: 0,
    rejected: 0,
  }));
  const byKey = new Map<string, ClientUsage>();
  for (const { key, from: start, admitted, denied } of usage) {
    const day = days[Math.floor((Date.parse(start) - from) / DAY_MS)];
    if (day === undefined) {
      continue;
    }
    day.requests += admitted + denied;
    day.rejected += denied;
    const client = byKey.get(key) ?? { key, allowed: 0, rejected: 0 };
    byKey.set(key, client);
    client.allowed += admitted;
    client.rejected += denied;
  }
  const clients = [...byKey.values()].sort((a, b) => b.allowed - a.allowed || b.rejected - a.rejected);
  const today = new Date().toISOString().slice(0, 10);
  const differingDays = (differs ?? []).map((time) => time.slice(0, 10)).filter((day) => day < today);
  return { days, clients, isComplete: differs !== null, differingDays, pending };
}

function Report({
  route,
  from,
  to,
}: {
  readonly route: string;
  readonly from: number;
  readonly to: number;
}): VNode {
  const { store } = useDashboard();
  const [summary, setSummary] = useState<UsageSummary | undefined>(undefined);
  const [error, setError] = useState<string | undefined>(undefined);
  useEffect(() => {
    const load = async (): Promise<void> => {
      try {
        const response = await fetchRoute(store.requireAccess(), route);
        setSummary(summarize((await response.json()) as UsageReport, from, to));
        setError(undefined);
      } catch (thrown) {
        setError(getErrorMessage(thrown));
      }
    };
    void load();
    const timer = setInterval(() => document.hidden || void load(), POLL_INTERVAL_MS);
    return () => clearInterval(timer);
  }, [store, route, from, to]);
  const problem = error && `Reason: ${error}. The dashboard tries again every 10 seconds.`;
  if (summary === undefined || summary.clients.length === 0) {
    return (
      <div class="card">
        {problem ? (
          <Empty title="The usage could not be loaded">{problem}</Empty>
        ) : summary === undefined ? (
          <Empty title="Loading usage…" />
        ) : (
          <Empty title={`No usage in ${monthFormat.format(from)}`}>
            New requests appear within a minute. For earlier usage, select another month.
          </Empty>
        )}
      </div>
    );
  }
  const { days, clients, isComplete, differingDays, pending } = summary;
  const allowed = clients.reduce((sum, client) => sum + client.allowed, 0);
  const rejected = clients.reduce((sum, client) => sum + client.rejected, 0);
  return (
    <>
      {problem && <p class="callout warning">The usage could not be refreshed. {problem}</p>}
      {pending > 0 && (
        <p class="callout warning">
          The latest usage of {pending} {pending === 1 ? "client" : "clients"} may be missing. It arrives
          within 30 minutes after midnight UTC.
        </p>
      )}
      {!isComplete && (
        <p class="callout warning">
          One of the two usage collectors is unreachable. Wait until it is back before you bill from these
          figures.
        </p>
      )}
      {differingDays.length > 0 && (
        <p class="callout warning">
          The two usage collectors disagree on {differingDays.join(", ")}. These figures use the higher number
          of each hour.
        </p>
      )}
      <dl class="stats">
        <Stat label="Allowed" value={formatCount(allowed)} note={`in ${monthFormat.format(from)}`} />
        <Stat
          label="Rejected"
          value={formatCount(rejected)}
          note={`${formatPercent(rejected / Math.max(1, allowed + rejected))} of the total`}
        />
        <Stat label="Customers" value={formatCount(clients.length)} note="with usage in this month" />
      </dl>
      <Card title="Usage per day (UTC)" actions={<Legend />}>
        <BarChart
          label="Usage per day"
          bars={days}
          labelSteps={[2, 3, 7, 10]}
          getOrdinal={({ at }) => (at - from) / DAY_MS}
          formatLabel={({ at }) => dayFormat.format(at)}
          formatTitle={({ at }) => dayFormat.format(at)}
        />
      </Card>
      <CustomerTable clients={clients} total={allowed} />
    </>
  );
}

function CustomerTable({
  clients,
  total,
}: {
  readonly clients: readonly ClientUsage[];
  readonly total: number;
}): VNode {
  const [sorting, setSorting] = useSorting();
  const [filter, setFilter] = useState("");
  const columns: readonly Column<ClientUsage>[] = [
    {
      name: "Customer",
      class: "grow",
      getSortValue: ({ key }) => key,
      render: ({ key }) => <Key text={key} />,
    },
    {
      name: "Share",
      class: "number wide",
      render: ({ allowed }) => (
        <span class="usage">
          <Meter fraction={allowed / Math.max(1, total)} tone="accent" />
          <span class="percent">{formatPercent(allowed / Math.max(1, total))}</span>
        </span>
      ),
    },
    {
      name: "Allowed",
      class: "number",
      getSortValue: ({ allowed }) => allowed,
      render: ({ allowed }) => formatCount(allowed),
    },
    {
      name: "Rejected",
      class: "number",
      getSortValue: ({ rejected }) => rejected,
      render: ({ rejected }) => formatCount(rejected),
    },
  ];
  const needle = filter.trim().toLowerCase();
  const matches = clients.filter(({ key }) => key.toLowerCase().includes(needle));
  return (
    <Card
      title="Usage by customer"
      actions={
        <input
          type="search"
          aria-label="Filter customers"
          placeholder="Filter customers"
          value={filter}
          onInput={({ currentTarget }) => setFilter(currentTarget.value)}
        />
      }
    >
      {matches.length === 0 ? (
        <Empty title="No customer matches">Clear the filter to see all customers.</Empty>
      ) : (
        <Table
          id="usage"
          label="Usage by customer"
          columns={columns}
          rows={sortRows(matches, columns, sorting).slice(0, ROWS_MAX)}
          sorting={sorting}
          onSort={setSorting}
          getKey={({ key }) => key}
        />
      )}
      {matches.length > ROWS_MAX && (
        <p class="footnote">
          Showing {ROWS_MAX} of {pluralize(matches.length, "customer")}. The export has all of them.
        </p>
      )}
    </Card>
  );
}
