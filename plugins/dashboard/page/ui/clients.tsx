/** The table of limited clients, and of the clients that are nearest to their limit. */
import type { VNode } from "preact";
import { useRef } from "preact/hooks";
import { CLIENT_STATES, type ClientState, getUsedFraction } from "../../../../shared/client-status.ts";
import { isForever } from "../../../../shared/forever.ts";
import type { OutlierReason } from "../../logic/limited-summary.ts";
import { isUnlimited } from "../admin.ts";
import { buildTableRows, type TableRow, UNLIMITED_ROWS_MAX } from "../clients/client-table.ts";
import { buildHeadline } from "../clients/headline.ts";
import { keepStableOrder } from "../clients/stable-order.ts";
import { formatCompact, formatCount, formatTimeLeft, pluralize } from "../format.ts";
import { formatCommonAttributes, formatList, formatTimeOfDay } from "../phrases.ts";
import { HASH } from "../snapshot.ts";
import {
  Card,
  type Column,
  Empty,
  Key,
  Meter,
  Pill,
  sortRows,
  Table,
  type Tone,
  useSorting,
} from "./common.tsx";
import { type Dashboard, useDashboard } from "./context.ts";

const POPS_NAMED_MAX = 3;
/** After this time without a movement, the operator is assumed to be looking elsewhere. */
const POINTER_IDLE_MS = 30_000;
/** A row under a moving pointer stays for this long after its client has left the table. */
const KEEP_ENDED_MS = 4_000;

export const STATUS_LABELS: Readonly<Record<ClientState, readonly [label: string, tone: Tone]>> = {
  over: ["Over the limit", "danger"],
  banned: ["Banned", "severe"],
  denied: ["On the deny list", "severe"],
  "at-limit": ["At the limit", "warning"],
  near: ["Near the limit", "warning"],
  "not-enforced": ["Not enforced", "neutral"],
  exempt: ["Exempt", "good"],
  allowed: ["Allowed", "neutral"],
};

export const REASONS: Readonly<Record<OutlierReason, readonly [label: string, explanation: string]>> = {
  regular: ["Likely a customer", "This client was allowed for a long time before its first rejection."],
  most: ["Most rejected", "This client was rejected far more often than the others."],
  longest: ["Longest limited", "This client has been limited far longer than the others."],
};

export function StatusPill({ status, banned }: Pick<TableRow, "status" | "banned">): VNode {
  const [label, tone] = STATUS_LABELS[status];
  return <Pill tone={tone}>{banned === undefined ? label : `${formatCount(banned)} banned`}</Pill>;
}

/** How many clients are limited, how many requests are rejected, and by which rule. */
export function Headline({ banned = 0 }: { readonly banned?: number }): VNode {
  const { store, model } = useDashboard();
  const { text, rule } = buildHeadline(model.shown, store.ui.ruleFilter, store.past !== undefined, banned);
  return <span id="headline">{rule === undefined ? text : `${text} ${rule}`}</span>;
}

export function ClientsView(): VNode {
  const { store, model } = useDashboard();
  const { past } = store;
  const { lines, more, clients } = model.shown;
  const rows = buildTableRows(store.state, lines, past ? undefined : model.snapshot);
  const notes = [
    more > 0 &&
      `${pluralize(more, "more limited client")} in small groups ${more === 1 ? "is" : "are"} not listed.`,
    rows.length - lines.length >= UNLIMITED_ROWS_MAX &&
      `Of the other clients, the ${UNLIMITED_ROWS_MAX} nearest to their limit are listed.`,
  ].filter(Boolean);
  return (
    <Card
      title={
        <Headline banned={rows.slice(lines.length).filter(({ status }) => status === "banned").length} />
      }
    >
      {rows.length > 0 ? (
        <ClientTable rows={rows} />
      ) : clients === undefined ? (
        <Empty title="Waiting for the regions to report" />
      ) : past ? (
        <Empty title="No rejections were recorded">
          Select another bar in the overview’s chart, or go back to live.
        </Empty>
      ) : (
        <Empty title="No active clients">
          Clients appear here as soon as they send requests. To look up a single client, use the search field.
        </Empty>
      )}
      {notes.length > 0 && <p class="footnote">{notes.join(" ")} Use the search field to find any client.</p>}
    </Card>
  );
}

function Name({ row: { target, reason } }: { readonly row: TableRow }): VNode {
  const { store } = useDashboard();
  if ("client" in target) {
    return (
      <span class="name-cell">
        <button type="button" class="row-button who" onClick={() => store.openClient(target.client)}>
          <Key text={target.client.key} />
        </button>
        {reason && <Pill tone={reason === "regular" ? "accent" : "neutral"}>{REASONS[reason][0]}</Pill>}
      </span>
    );
  }
  const { group } = target;
  const attributes = formatCommonAttributes(group.common);
  return (
    <span class="name-cell">
      <button
        type="button"
        class="row-button who"
        onClick={() => store.update({ panel: group, client: undefined, notice: undefined })}
      >
        <b>{pluralize(group.clients, attributes === "" ? "client" : "similar client")}</b>
        {attributes && <span class="dim"> · {attributes}</span>}
      </button>
    </span>
  );
}

function Usage({ row }: { readonly row: TableRow }): VNode {
  const { used = 0, status } = row;
  const limit = isUnlimited(row.limit, useDashboard().model.rules.get(row.rule)) ? undefined : row.limit;
  const fraction = getUsedFraction({ used, limit });
  const format = (value: number): string => (value < 10_000 ? formatCount(value) : formatCompact(value));
  return (
    <span class="usage">
      {fraction !== undefined && <Meter fraction={fraction} tone={STATUS_LABELS[status][1]} />}
      {status === "over" && limit !== undefined ? (
        // A rejection does not say how much is used. A large cost can be rejected while quota is left.
        <span class="dim">Limit {format(limit)}</span>
      ) : (
        <span>
          {format(used)}
          <span class="dim">{limit === undefined ? " used" : ` / ${format(limit)}`}</span>
        </span>
      )}
    </span>
  );
}

const buildColumns = ({ model: { now } }: Dashboard): readonly Column<TableRow>[] => [
  {
    name: "Client",
    class: "grow",
    getSortValue: ({ target }) => ("client" in target ? target.client.key : ""),
    render: (row) => <Name row={row} />,
  },
  { name: "Rule", getSortValue: ({ rule }) => rule, render: ({ rule }) => rule },
  {
    name: "Status",
    getSortValue: ({ status }) => -CLIENT_STATES.indexOf(status),
    render: (row) => <StatusPill {...row} />,
  },
  {
    name: "Usage",
    getSortValue: getUsedFraction,
    render: (row) => (row.used === undefined ? undefined : <Usage row={row} />),
  },
  {
    name: "Rejected",
    class: "number wide",
    getSortValue: ({ rejected }) => rejected,
    render: ({ rejected }) => (rejected === undefined ? undefined : formatCount(rejected)),
  },
  {
    name: "Since",
    class: "number widest",
    getSortValue: ({ since }) => since,
    render: ({ since }) => (since === undefined ? undefined : formatTimeOfDay(since, now)),
  },
  {
    name: "Retry in",
    class: "number widest",
    getSortValue: ({ until }) => until,
    render: ({ until = 0 }) =>
      isForever(until) ? "Never" : until > now ? formatTimeLeft(until, now) : undefined,
  },
  {
    name: "POPs",
    class: "widest",
    render: ({ pops }) =>
      pops.length === 0 ? undefined : (
        <span class="dim" title={formatList(pops)}>
          {pops.slice(0, POPS_NAMED_MAX).join(" ")}
          {pops.length > POPS_NAMED_MAX && ` +${pops.length - POPS_NAMED_MAX}`}
        </span>
      ),
  },
];

/** A click anywhere in a row opens its client. Keyboards use the row's button. */
function clickRowButton({ target }: MouseEvent): void {
  if (
    !(target instanceof Element) ||
    target.closest("button") !== null ||
    getSelection()?.isCollapsed === false
  ) {
    return;
  }
  target.closest("tbody tr")?.querySelector("button")?.click();
}

/** Holds its rows in place while the operator points at them, so that a click hits the row that was read. */
export function ClientTable({ rows }: { readonly rows: readonly TableRow[] }): VNode {
  const dashboard = useDashboard();
  const { client, panel, ruleFilter, at } = dashboard.store.ui;
  const [sorting, setSorting] = useSorting();
  const columns = buildColumns(dashboard);
  const element = useRef<HTMLDivElement>(null);
  const last = useRef({ rows, movedAt: -Infinity, selection: "" }).current;
  const isActive = element.current?.querySelector("tbody")?.matches(":hover, :has(:focus-visible)");
  const selection = JSON.stringify([sorting, ruleFilter, at]);
  const idleMs = isActive && selection === last.selection ? performance.now() - last.movedAt : Infinity;
  const sorted = sortRows(rows, columns, sorting);
  const held = idleMs > POINTER_IDLE_MS ? sorted : keepStableOrder(last.rows, sorted, idleMs < KEEP_ENDED_MS);
  // Clients can come and go faster than ended rows are dropped.
  last.rows = held.length > 2 * (rows.length + UNLIMITED_ROWS_MAX) ? sorted : held;
  last.selection = selection;
  const onMove = (): void => {
    last.movedAt = performance.now();
  };
  if (dashboard.store.past === undefined) {
    dashboard.store.showStatuses(rows.flatMap(({ target }) => ("client" in target ? target.client : [])));
  }
  const ids = new Set(rows.map(({ id }) => id));
  const keys = rows.flatMap(({ target }) => ("client" in target ? target.client.key : []));
  const isSelected = ({ target }: TableRow): boolean =>
    "group" in target
      ? typeof panel === "object" && panel.id === target.group.id
      : client?.rule === target.client.rule &&
        (target.client.hash === null ? client.key === target.client.key : client.hash === target.client.hash);
  return (
    <div
      ref={element}
      onPointerMoveCapture={onMove}
      onPointerDownCapture={onMove}
      onKeyUpCapture={onMove}
      onClickCapture={clickRowButton}
    >
      <Table
        id="clients"
        label="Clients"
        columns={columns}
        rows={last.rows}
        sorting={sorting}
        onSort={setSorting}
        getKey={({ id }) => id}
        getClass={(row) =>
          [
            `is-${row.status}`,
            "group" in row.target && "is-group",
            isSelected(row) && "is-selected",
            !ids.has(row.id) && "is-gone",
          ]
            .filter(Boolean)
            .join(" ")
        }
      />
      {keys.some((key) => HASH.test(key)) && (
        <p class="footnote">
          Keys are hashed unless the variable <code>KEY_DISPLAY</code> is "plain" or "masked". Search finds a
          client by its IP address or key either way.
        </p>
      )}
    </div>
  );
}
