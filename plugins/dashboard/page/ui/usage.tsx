/** The usage of each client in a month, for rules that record it. */
import type { ComponentChildren, VNode } from "preact";
import { useState } from "preact/hooks";
import { fetchRoute } from "../admin.ts";
import { formatCount, formatPercent, pluralize } from "../format.ts";
import { DAY_MS } from "../traffic/traffic.ts";
import {
  buildUsageRoute,
  type ClientUsage,
  createUsageSource,
  getMonth,
  type UsageQuery,
  type UsageSummary,
} from "../traffic/usage-report.ts";
import type { ViewLoader } from "../view-loader.ts";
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
import { NoCustomer, useCustomerLookup } from "./customer-lookup.tsx";
import { DataAge, useViewLoader } from "./data-age.tsx";

const ROWS_MAX = 100;
const MONTHS = 12;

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

  const query = { rule, ...getMonth(model.now, monthsAgo) };
  return (
    <MonthUsage query={query}>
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
        options={Array.from({ length: MONTHS }, (_, ago) => [
          ago,
          monthFormat.format(getMonth(model.now, ago).from),
        ])}
        onChange={setMonthsAgo}
      />
    </MonthUsage>
  );
}

/** @param children the fields that select the query */
function MonthUsage({
  query,
  children,
}: {
  readonly query: UsageQuery;
  readonly children: ComponentChildren;
}): VNode {
  const { store } = useDashboard();
  const { rule, from } = query;
  const route = buildUsageRoute(query);
  const loader = useViewLoader(route, () =>
    createUsageSource(store.state, (path) => fetchRoute(store.requireAccess(), path), query),
  );

  return (
    <>
      <div class="toolbar">
        {children}
        <div class="actions">
          <DataAge loader={loader} name="usage" />
          <ExportButton
            route={route}
            fileName={`usage-${rule}-${new Date(from).toISOString().slice(0, 7)}.csv`}
          />
        </div>
      </div>
      <Report key={route} loader={loader} query={query} />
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
    <>
      <ErrorText text={task.error && `The export failed: ${task.error}`} />
      <button type="button" aria-disabled={task.isRunning} onClick={() => task.run(download)}>
        Export CSV
      </button>
    </>
  );
}

interface ReportProps {
  readonly loader: ViewLoader<UsageSummary>;
  readonly query: UsageQuery;
}

function Report({ loader: { data: summary, error }, query }: ReportProps): VNode {
  const { from } = query;
  const problem = error && `Reason: ${error}. The dashboard keeps trying.`;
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
      <CustomerTable query={query} clients={clients} total={allowed} />
    </>
  );
}

function CustomerTable({
  query,
  clients,
  total,
}: {
  readonly query: UsageQuery;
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
  const found = useCustomerLookup(query, filter.trim());
  const matches = clients.filter(({ key }) => key.toLowerCase().includes(needle) || found.keys.includes(key));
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
        <NoCustomer filter={needle} lookup={found} />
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
