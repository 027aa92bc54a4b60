/** The usage of each client in a month, for rules that record it. */
import type { ComponentChildren, VNode } from "preact";
import { useMemo, useState } from "preact/hooks";
import { INVOICE_FIELDS } from "../../../api/monitoring/usage-csv.ts";
import { fetchRoute } from "../admin.ts";
import { formatCount, formatPercent, pluralize } from "../format.ts";
import { DAY_MS } from "../traffic/traffic.ts";
import {
  buildUsageRoute,
  type ClientUsage,
  type CustomerFilter,
  createUsageSource,
  filterUsage,
  getMonth,
  HASH_DIGITS_SHOWN,
  summarizeUsage,
  toExcelCsv,
  type UsageQuery,
  type UsageReport,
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
  useShownRows,
  useSorting,
} from "./common.tsx";
import { useDashboard, useTask } from "./context.ts";
import { NoCustomer, useCustomerLookup } from "./customer-lookup.tsx";
import { DataAge, useViewLoader } from "./data-age.tsx";
import type { Lookup } from "./key-lookup.ts";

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
  const route = buildUsageRoute(query);
  const loader = useViewLoader(route, () =>
    createUsageSource(store.state, (path) => fetchRoute(store.requireAccess(), path), query),
  );
  const [text, setText] = useState("");
  const lookup = useCustomerLookup(query, text.trim());
  const filter = { ...lookup, text: text.trim() };

  return (
    <>
      <div class="toolbar">
        {children}
        <input
          type="search"
          aria-label="Filter customers"
          placeholder="Filter customers"
          value={text}
          onInput={({ currentTarget }) => setText(currentTarget.value)}
        />
        <div class="actions">
          <DataAge loader={loader} name="usage" />
          <ExportButton loader={loader} query={query} filter={filter} />
        </div>
      </div>
      <Report key={route} loader={loader} query={query} filter={filter} />
    </>
  );
}

interface Selection {
  readonly loader: ViewLoader<UsageReport>;
  readonly query: UsageQuery;
  readonly filter: CustomerFilter & Lookup;
}

function ExportButton({ loader, query, filter }: Selection): VNode {
  const task = useTask("The export failed");

  const download = async (): Promise<void> => {
    if (filter.error !== undefined) {
      throw new Error(filter.error);
    }
    // The report on the page can be several minutes old.
    const report = await loader.loadNow();
    const href = URL.createObjectURL(
      new Blob([toExcelCsv(filterUsage(report, filter))], { type: "text/csv" }),
    );
    const month = new Date(query.from).toISOString().slice(0, 7);
    Object.assign(document.createElement("a"), {
      href,
      download: `usage-${query.rule}-${month}.csv`,
    }).click();
    setTimeout(() => URL.revokeObjectURL(href), 60_000);
  };

  return (
    <>
      <ErrorText text={task.error && `The export failed: ${task.error}`} />
      <button
        type="button"
        aria-disabled={task.isRunning || filter.isLoading}
        onClick={() => filter.isLoading || task.run(download)}
      >
        Export CSV
      </button>
    </>
  );
}

function Report({ loader: { data: report, error }, query, filter }: Selection): VNode {
  const { from } = query;
  const summary = useMemo(
    () => report && summarizeUsage(filterUsage(report, filter).usage, report.usage, query),
    [report, filter.text, filter.hashes.join(), filter.rows],
  );

  const problem = error && `Reason: ${error}. The dashboard keeps trying.`;
  if (report === undefined || summary === undefined || report.usage.length === 0) {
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

  const { days, clients } = summary;
  if (clients.length === 0) {
    return (
      <div class="card">
        <NoCustomer filter={filter.text.toLowerCase()} lookup={filter} />
      </div>
    );
  }

  const { differs, pending = 0, incomplete, isOverview = false } = report;
  const lacksCustomers = isOverview && filter.hashes.length === 0;
  const today = new Date().toISOString().slice(0, 10);
  const differingDays = (differs ?? []).map((time) => time.slice(0, 10)).filter((day) => day < today);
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
      {incomplete && <p class="callout warning">The report is incomplete: {incomplete}.</p>}
      {differs === null && (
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
        <Stat
          label="Customers"
          value={`${lacksCustomers ? "at least " : ""}${formatCount(clients.length)}`}
          note={filter.text === "" ? "with usage in this month" : "selected by the filter"}
        />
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
      <CustomerTable clients={clients} total={allowed} isOverview={isOverview} />
    </>
  );
}

const INVOICE_COLUMNS = INVOICE_FIELDS.map(
  (field): Column<ClientUsage> => ({
    name: field.charAt(0).toUpperCase() + field.slice(1),
    class: "number",
    getSortValue: (client) => client[field],
    render: ({ [field]: figure }) => (figure === undefined ? "–" : formatCount(figure)),
  }),
);

function CustomerTable({
  clients,
  total,
  isOverview,
}: {
  readonly clients: readonly ClientUsage[];
  readonly total: number;
  readonly isOverview: boolean;
}): VNode {
  const [sorting, setSorting] = useSorting();
  const [shown, moreButton] = useShownRows(clients.length);
  const columns: readonly Column<ClientUsage>[] = [
    {
      name: "Customer",
      class: "grow",
      getSortValue: ({ key }) => key,
      render: ({ key, hash, isAmbiguous }) => (
        <span class="name-cell">
          <Key text={key} />
          {isAmbiguous && <span class="dim">{hash.slice(0, HASH_DIGITS_SHOWN)}</span>}
        </span>
      ),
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
    // Without refunds, purchases and overage, all of the allowed cost is billable.
    ...(clients.some(({ refunded, prepaid, overage }) => refunded || prepaid || overage)
      ? INVOICE_COLUMNS
      : []),
  ];

  return (
    <Card title="Usage by customer">
      <Table
        id="usage"
        label="Usage by customer"
        columns={columns}
        rows={sortRows(clients, columns, sorting).slice(0, shown)}
        sorting={sorting}
        onSort={setSorting}
        getKey={({ hash }) => hash}
      />
      {moreButton && (
        <p class="footnote">
          Showing {formatCount(shown)} of {pluralize(clients.length, "customer")}.{" "}
          {isOverview ? "" : "The export has all of them. "}
          {moreButton}
        </p>
      )}
    </Card>
  );
}
