/** Small components that several views use. */
import type { ComponentChildren, VNode } from "preact";
import { useId, useState } from "preact/hooks";
import { isNamedKind, KEY_PART_KINDS } from "../../../../shared/request/key-part-kinds.ts";
import type { ActionDuration } from "../admin.ts";
import { formatClientKey } from "../key-names.ts";
import { useDashboard } from "./context.ts";

const ICONS = {
  overview: "M2.500 13.500v-5M6.200 13.500v-11M9.800 13.500v-7M13.500 13.500v-9",
  clients:
    "M6 7.500a2.500 2.500 0 1 0 0-5 2.500 2.500 0 0 0 0 5M1.500 13.500a4.500 4 0 0 1 9 0M11 2.800a2.500 2.500 0 0 1 0 4.500M12.500 10.200a4 4 0 0 1 2 3.300",
  bans: "M8 14A6 6 0 1 0 8 2a6 6 0 0 0 0 12M3.800 3.800l8.400 8.400",
  usage: "M8 14A6 6 0 1 0 8 2a6 6 0 0 0 0 12M8 2v6h6",
  demo: "M4.500 2.500v11l9-5.500z",
  search: "M7 11.500a4.500 4.500 0 1 0 0-9 4.500 4.500 0 0 0 0 9M10.300 10.300l3.200 3.200",
  close: "M4 4l8 8M12 4l-8 8",
  check: "M3 8.500l3.200 3.200L13 4.500",
} as const;

export const Icon = ({ name }: { readonly name: keyof typeof ICONS }): VNode => (
  <svg class="icon" viewBox="0 0 16 16" aria-hidden="true">
    <path d={ICONS[name]} />
  </svg>
);

interface CardProps {
  readonly id?: string;
  readonly title: ComponentChildren;
  readonly hint?: ComponentChildren;
  readonly actions?: ComponentChildren;
  readonly children?: ComponentChildren;
}

export function Card({ id, title, hint, actions, children }: CardProps): VNode {
  const titleId = useId();
  return (
    <section class="card" id={id} aria-labelledby={titleId}>
      <header>
        <div>
          <h2 id={titleId}>{title}</h2>
          {hint && <p class="hint">{hint}</p>}
        </div>
        {actions && <div class="actions">{actions}</div>}
      </header>
      {children}
    </section>
  );
}

/** An empty, loading or error state. `children` says what to do next. */
export const Empty = ({
  title,
  children,
}: {
  readonly title: string;
  readonly children?: ComponentChildren;
}): VNode => (
  <div class="empty">
    <p class="empty-title">{title}</p>
    {children && <p>{children}</p>}
  </div>
);

export type Tone = "neutral" | "good" | "warning" | "danger" | "severe" | "accent";

export const Pill = ({
  tone,
  children,
}: {
  readonly tone: Tone;
  readonly children: ComponentChildren;
}): VNode => <span class={`pill ${tone}`}>{children}</span>;

const KEY_SOURCE: RegExp = new RegExp(
  `^((?:ip|key|(?:${KEY_PART_KINDS.filter(isNamedKind).join("|")}):[\\w-]+)=)?(.*)$`,
  "s",
);

/** A client's key. The part that names its source, such as `ip=`, is dimmed. */
export function Key({ text }: { readonly text: string }): VNode {
  const [, source = "", value = ""] = KEY_SOURCE.exec(formatClientKey(text)) ?? [];
  return (
    <span class="key">
      <span class="dim">{source}</span>
      {value}
    </span>
  );
}

/** A horizontal bar. The number that it stands for must be next to it as text. */
export const Meter = ({ fraction, tone }: { readonly fraction: number; readonly tone: Tone }): VNode => (
  <span class={`meter ${tone}`} aria-hidden="true">
    <span style={{ width: `${(100 * Math.min(1, fraction)).toFixed(1)}%` }} />
  </span>
);

export const CloseButton = ({ label, onClick }: { readonly label: string; onClick(): void }): VNode => (
  <button type="button" class="icon-button" aria-label={label} onClick={onClick}>
    <Icon name="close" />
  </button>
);

export const ErrorText = ({ text }: { readonly text: string | undefined }): VNode => (
  <p class="error-text" role="alert">
    {text}
  </p>
);

/** The result of the last action. */
export function NoticeLine(): VNode {
  const { store } = useDashboard();
  const { notice } = store.ui;
  return (
    <div id="notice" role="status">
      {notice && (
        <div class={`callout ${notice.isError ? "danger" : "good"}`}>
          <p>{notice.text}</p>
          <CloseButton label="Dismiss" onClick={() => store.update({ notice: undefined })} />
        </div>
      )}
    </div>
  );
}

interface SelectProps<T> {
  readonly label: string;
  /** Shows the label only to screen readers. */
  readonly isLabelHidden?: boolean;
  readonly value: T;
  readonly options: readonly (readonly [value: T, label: string])[];
  onChange(value: T): void;
}

export function Select<T>({ label, isLabelHidden, value, options, onChange }: SelectProps<T>): VNode {
  const id = useId();
  const selected = Math.max(
    0,
    options.findIndex(([option]) => option === value),
  );
  const select = (index: number): void => {
    const option = options[index];
    if (option !== undefined) {
      onChange(option[0]);
    }
  };
  return (
    <div class="field">
      <label for={id} class={isLabelHidden ? "unseen" : undefined}>
        {label}
      </label>
      <select
        id={id}
        value={String(selected)}
        onChange={({ currentTarget }) => select(currentTarget.selectedIndex)}
      >
        {options.map(([, text], index) => (
          <option key={text} value={String(index)}>
            {text}
          </option>
        ))}
      </select>
    </div>
  );
}

/** The operator's name, which colleagues see next to a change. */
export function OperatorField(): VNode {
  const { store } = useDashboard();
  return (
    <label class="field">
      Your name (optional)
      <input
        maxLength={64}
        autocomplete="off"
        value={store.operator}
        onInput={({ currentTarget }) => {
          store.operator = currentTarget.value;
        }}
      />
    </label>
  );
}

export const DURATIONS: readonly (readonly [seconds: number, label: string])[] = [
  [60, "1 minute"],
  [600, "10 minutes"],
  [3_600, "1 hour"],
  [86_400, "1 day"],
  [604_800, "1 week"],
];

/** For bans and overrides. */
export const ENTRY_DURATIONS: readonly (readonly [ActionDuration, string])[] = [
  ...DURATIONS,
  [2_592_000, "30 days"],
  [31_536_000, "1 year"],
  ["forever", "Forever"],
];

/** Prevents the browser's own submission, which the content security policy forbids. */
export const handleSubmit =
  (submit: () => void) =>
  (event: Event): void => {
    event.preventDefault();
    submit();
  };

/** For a button that confirms something. The second click of a double click was not meant for it. */
export function ignoreDoubleClick(event: MouseEvent): void {
  if (event.detail > 1) {
    event.preventDefault();
  }
}

export interface Column<Row> {
  readonly name: string;
  /** `number` aligns right. `wide` and `widest` are hidden in narrow tables. */
  readonly class?: string;
  render(row: Row): ComponentChildren;
  /** Makes the column sortable. Text sorts ascending first, and numbers descending. */
  getSortValue?(row: Row): string | number | undefined;
}

export interface Sorting {
  readonly column: string;
  readonly isAscending: boolean;
}

/** Rows without a value come last. */
export function sortRows<Row>(
  rows: readonly Row[],
  columns: readonly Column<Row>[],
  sorting: Sorting | undefined,
): readonly Row[] {
  const getValue = columns.find(({ name }) => name === sorting?.column)?.getSortValue;
  if (getValue === undefined) {
    return rows;
  }
  return rows.toSorted((first, second) => {
    const [a, b] = [getValue(first), getValue(second)];
    if (a === undefined || b === undefined) {
      return Number(a === undefined) - Number(b === undefined);
    }
    const order = typeof a === "string" ? a.localeCompare(String(b), "en", { numeric: true }) : a - Number(b);
    return sorting?.isAscending ? order : -order;
  });
}

export const useSorting = () => useState<Sorting | undefined>(undefined);

interface TableProps<Row> {
  readonly id: string;
  readonly label: string;
  readonly columns: readonly Column<Row>[];
  readonly rows: readonly Row[];
  readonly sorting?: Sorting | undefined;
  onSort?(sorting: Sorting): void;
  getKey(row: Row): string;
  getClass?(row: Row): string | undefined;
}

/** The caller sorts the rows with `sortRows`, because it may also truncate them or hold them in place. */
export function Table<Row>({
  id,
  label,
  columns,
  rows,
  sorting,
  onSort,
  getKey,
  getClass,
}: TableProps<Row>): VNode {
  const sortBy = ({ name, getSortValue }: Column<Row>): void => {
    const isText = rows.some((row) => typeof getSortValue?.(row) === "string");
    onSort?.({ column: name, isAscending: sorting?.column === name ? !sorting.isAscending : isText });
  };
  const direction = sorting?.isAscending ? "ascending" : "descending";
  return (
    <div class="table">
      <table id={id} aria-label={label}>
        <thead>
          <tr>
            {columns.map((column) => (
              <th
                key={column.name}
                scope="col"
                class={column.class}
                aria-sort={sorting?.column === column.name ? direction : undefined}
              >
                {onSort && column.getSortValue ? (
                  <button type="button" onClick={() => sortBy(column)}>
                    {column.name}
                  </button>
                ) : (
                  <span>{column.name}</span>
                )}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.map((row) => (
            <tr key={getKey(row)} class={getClass?.(row)}>
              {columns.map((column) => (
                <td key={column.name} class={column.class} data-column={column.name}>
                  {column.render(row) ?? <span class="dim">–</span>}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}

/** Rendering more rows at once would make the page slow. */
const ROWS_PER_STEP = 100;

/** Returns the number of rows that a long table shows, and a button that raises it. */
export function useShownRows(total: number): readonly [count: number, button: VNode | false] {
  const [max, setMax] = useState(ROWS_PER_STEP);
  const button = total > max && (
    <button type="button" class="link" onClick={() => setMax(max + ROWS_PER_STEP)}>
      Show more
    </button>
  );
  return [Math.min(max, total), button];
}

/** A list of labelled values. Entries without a value are left out. */
export function Facts({
  facts,
}: {
  readonly facts: readonly (readonly [label: string, value: ComponentChildren])[];
}): VNode {
  return (
    <dl class="facts">
      {facts
        .filter(([, value]) => value)
        .map(([label, value]) => (
          <div key={label}>
            <dt>{label}</dt>
            <dd data-fact={label}>{value}</dd>
          </div>
        ))}
    </dl>
  );
}

interface StatProps {
  readonly label: string;
  readonly value: ComponentChildren;
  readonly note: ComponentChildren;
  readonly tone?: Tone | undefined;
}

/** A headline figure. It must be inside `<dl class="stats">`. */
export const Stat = ({ label, value, note, tone }: StatProps): VNode => (
  <div class="stat" data-stat={label}>
    <dt>{label}</dt>
    <dd>
      <b class={tone}>{value}</b>
      <span>{note}</span>
    </dd>
  </div>
);
