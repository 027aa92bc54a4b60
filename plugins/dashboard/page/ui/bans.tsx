/** The manual bans and overrides in force, each with its reason, its author, its end and a button that removes it. */

import type { VNode } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { isForever } from "../../../../shared/forever.ts";
import type { ListName } from "../../../../shared/protocol/list-entries.ts";
import { isNetworkHash } from "../../../../shared/protocol/network-bans.ts";
import { escapeUnsafe } from "../../../../shared/quote.ts";
import { isOneClient, WHOLE_SITE } from "../../../../shared/rules/lists/site-bans.ts";
import { fetchRoute, findClient, isUnlimited } from "../admin.ts";
import { describeRules } from "../bans/action-notice.ts";
import { changeClient, changeGroup } from "../bans/actions.ts";
import {
  addReadableKeys,
  addTypedKey,
  type BanRow,
  buildBanRows,
  createListSource,
  type LoadedList,
} from "../bans/ban-list.ts";
import { formatCount, pluralize } from "../format.ts";
import { formatClientKey } from "../key-names.ts";
import {
  formatAuthor,
  formatCommonAttributes,
  formatQuota,
  formatTimeOfDay,
  formatUntil,
} from "../phrases.ts";
import type { GetRoute, ViewLoader } from "../view-loader.ts";
import { StatusPill } from "./clients.tsx";
import { Card, type Column, Empty, Key, Pill, sortRows, Table, useShownRows, useSorting } from "./common.tsx";
import { type Dashboard, useDashboard } from "./context.ts";
import { DataAge, useViewLoader } from "./data-age.tsx";
import { type Lookup, useKeyLookup } from "./key-lookup.ts";
import { NetworkForm } from "./network-form.tsx";
import { RemoveButton } from "./remove-button.tsx";

const TEXTS = {
  blocks: {
    id: "bans",
    title: "Bans",
    noun: "ban",
    what: "block",
    hint: "Clients and networks whose requests are all rejected. Automatic bans are listed under Clients.",
    howTo: "To ban a client, open it under Clients or search for its key, and select Ban.",
  },
  overrides: {
    id: "overrides",
    title: "Overrides",
    noun: "override",
    what: "override",
    hint: "Clients with a limit of their own.",
    howTo:
      "To give a client its own limit, open it under Clients or search for its key, and select Override limit.",
  },
} as const;

const REASON_COLUMN: Column<BanRow> = {
  name: "Reason",
  class: "reason",
  getSortValue: ({ reason }) => reason,
  render: ({ reason }) => reason && <span>{escapeUnsafe(reason)}</span>,
};

export const BansView = (): VNode => {
  const { ruleFilter } = useDashboard().store.ui;
  return (
    <>
      <ListCard key={`blocks ${ruleFilter}`} name="blocks" />
      <ListCard key={`overrides ${ruleFilter}`} name="overrides" />
    </>
  );
};

const describeTarget = ({ target, shownAs, typedKey }: BanRow): string =>
  "client" in target
    ? formatClientKey(typedKey ?? (shownAs ?? target.client).key)
    : pluralize(target.hashes.length, "similar client");

/** Loads a list. The operator's own commands show at once, whatever the loader's budget. */
function useList(name: ListName): readonly [loader: ViewLoader<LoadedList>, loadAll: () => void] {
  const { store } = useDashboard();
  const { state, ui } = store;
  const get: GetRoute = (route) => fetchRoute(store.requireAccess(), route);
  const wantsAll = useRef(false);
  const loader = useViewLoader(name, () =>
    createListSource(state, get, name, ui.ruleFilter, () => wantsAll.current),
  );

  const shownCommands = useRef(state.ownCommands);
  useEffect(() => {
    if (shownCommands.current !== state.ownCommands) {
      shownCommands.current = state.ownCommands;
      loader.refresh();
    }
  });

  const loadAll = (): void => {
    wantsAll.current = true;
    loader.refresh();
    store.renderNow();
  };
  return [loader, loadAll];
}

/** Finds the hashes of a key under all rules, and remembers the key for their rows. */
function useEntryLookup(text: string): Lookup {
  const { store } = useDashboard();
  return useKeyLookup(text, "", async () => {
    const found = await findClient(store.requireAccess(), text);
    for (const { rule, key, hash, earlierHashes = [], accounts } of found.filter(
      (client) => client.hash !== text,
    )) {
      const siteKey = rule === WHOLE_SITE ? accounts[0]?.key : undefined;
      store.searchedKeys.set(
        siteKey ?? hash,
        siteKey && !key.startsWith("ip=") && siteKey !== key ? `ip=${key}` : key,
      );
      for (const earlier of earlierHashes) {
        store.searchedKeys.set(earlier, key);
      }
    }
    return found.flatMap(({ hash, earlierHashes = [] }) => [hash, ...earlierHashes]);
  });
}

function buildColumns(
  { store, model }: Dashboard,
  name: ListName,
  list: LoadedList | undefined,
): readonly Column<BanRow>[] {
  const formatLimit = ({ rule: ruleName, limit = 0 }: BanRow): string => {
    const rule = model.rules.get(ruleName);
    if (rule === undefined) {
      return formatCount(limit);
    }
    return isUnlimited(limit, rule) ? "No limit" : formatQuota({ ...rule, limit });
  };

  return [
    { name: "Client", class: "grow", getSortValue: describeTarget, render: (row) => <Target row={row} /> },
    {
      name: "Rule",
      getSortValue: ({ rule }) => rule,
      render: ({ rule }) => (rule === WHOLE_SITE ? "Whole site" : rule),
    },
    { name: "Status", render: (row) => <Status row={row} /> },
    ...(name === "overrides"
      ? [{ name: "Limit", getSortValue: ({ limit }: BanRow) => limit, render: formatLimit }]
      : []),
    ...(list?.rows.some(({ reason }) => reason) ? [REASON_COLUMN] : []),
    {
      name: "Author",
      // Beside the panel, the further column of overrides leaves no space for it.
      class: name === "overrides" ? "beside-limit" : "",
      getSortValue: ({ author }) => author && formatAuthor(author),
      render: ({ author }) => author && formatAuthor(author),
    },
    {
      name: "Added",
      class: "widest",
      getSortValue: ({ at }) => at,
      render: ({ at }) => at && formatTimeOfDay(at, model.now),
    },
    {
      name: "Ends",
      getSortValue: ({ until }) => until,
      render: ({ until }) => (isForever(until) ? "Never" : formatTimeOfDay(until, model.now)),
    },
    ...(store.state.mayChange
      ? [{ name: "Action", class: "number", render: (row: BanRow) => <RemoveEntry row={row} name={name} /> }]
      : []),
  ];
}

function ListCard({ name }: { readonly name: ListName }): VNode {
  const dashboard = useDashboard();
  const { store, model } = dashboard;
  const { state, ui } = store;
  const { id, title, noun, what, hint } = TEXTS[name];

  const [sorting, setSorting] = useSorting();
  const [filter, setFilter] = useState("");
  const [isAdding, setAdding] = useState(false);
  const [loader, loadAll] = useList(name);
  const { error } = loader;
  const list = error === undefined ? loader.data : undefined;

  const changes = model.activeChanges.filter(
    (change) => change.what === what && [WHOLE_SITE, ui.ruleFilter ?? change.rule].includes(change.rule),
  );
  const isLoading = list === undefined && error === undefined;
  const all = isLoading ? undefined : buildBanRows(state, list?.rows, changes, model.now);
  const needle = filter.trim().toLowerCase();
  const lookup = useEntryLookup(filter.trim());
  const isFound = ({ target }: BanRow): boolean =>
    ("client" in target ? [target.client.hash] : target.hashes).some((hash) =>
      lookup.hashes.includes(hash ?? ""),
    );
  const hasText = (row: BanRow): boolean =>
    [describeTarget(row), row.reason].some((text) => text?.toLowerCase().includes(needle));
  const rows = addReadableKeys(state, all ?? [])
    .map((row) => addTypedKey(row, store.searchedKeys, isFound(row)))
    .filter((row) => hasText(row) || isFound(row));

  const columns = buildColumns(dashboard, name, list);
  const [shown, moreButton] = useShownRows(rows.length);
  const isPartial = list?.isComplete === false;
  const hasFilterField = filter !== "" || (all?.length ?? 0) > 0;

  return (
    <Card
      title={title}
      hint={hint}
      actions={
        <>
          <DataAge loader={loader} name={`${noun}s`} />
          {hasFilterField && <FilterField noun={noun} filter={filter} setFilter={setFilter} />}
          {name === "blocks" && state.mayChange && (
            <button type="button" onClick={() => setAdding(true)}>
              Ban an address or network
            </button>
          )}
        </>
      }
    >
      {isAdding && <NewBan onClose={() => setAdding(false)} />}
      {error && <LoadError error={error} />}
      {isPartial && (
        <div class="card-body">
          <div id={`${id}-partial`} class="callout">
            <p>Only {pluralize(list.rows.length, noun)} are loaded. Filtering and sorting miss the others.</p>
            <button type="button" aria-busy={loader.isLoading} onClick={loadAll}>
              Load all {noun}s
            </button>
          </div>
        </div>
      )}
      {rows.length === 0 ? (
        <EmptyList name={name} total={all?.length} {...{ error, lookup, isPartial }} />
      ) : (
        <Table
          id={id}
          label={title}
          columns={columns}
          rows={sortRows(rows, columns, sorting).slice(0, shown)}
          sorting={sorting}
          onSort={setSorting}
          getKey={(row) => row.id}
        />
      )}
      {moreButton && (
        <p class="footnote">
          Showing {formatCount(shown)} of {isPartial && "at least "}
          {pluralize(rows.length, noun)}. {moreButton}
        </p>
      )}
    </Card>
  );
}

interface FilterFieldProps {
  readonly noun: string;
  readonly filter: string;
  setFilter(filter: string): void;
}

const FilterField = ({ noun, filter, setFilter }: FilterFieldProps): VNode => (
  <input
    type="search"
    aria-label={`Filter ${noun}s`}
    placeholder="Filter by key or reason"
    value={filter}
    onInput={({ currentTarget }) => setFilter(currentTarget.value)}
  />
);

function NewBan({ onClose }: { onClose(): void }): VNode {
  const { state } = useDashboard().store;
  return (
    <div class="card-body">
      {state.beganAt === 0 ? <p role="status">Waiting for the rules…</p> : <NetworkForm onClose={onClose} />}
    </div>
  );
}

const LoadError = ({ error }: { readonly error: string }): VNode => (
  <div class="card-body">
    <p class="callout warning">
      The full list could not be loaded ({error}). Only recent changes are shown, and the dashboard keeps
      trying.
    </p>
  </div>
);

interface EmptyListProps {
  readonly name: ListName;
  /** The number of entries before the filter is applied, or `undefined` while the list is loading. */
  readonly total: number | undefined;
  readonly error: string | undefined;
  readonly lookup: Lookup;
  /** True if some entries are not loaded. */
  readonly isPartial: boolean;
}

function EmptyList({ name, total, error, lookup, isPartial }: EmptyListProps): VNode {
  const { state } = useDashboard().store;
  const { noun, howTo } = TEXTS[name];

  if (total === undefined) {
    return <Empty title={`Loading ${noun}s…`} />;
  }
  if (total > 0 && lookup.isLoading) {
    return <Empty title="Searching…" />;
  }
  if (total > 0 && lookup.error !== undefined) {
    return <Empty title="The search failed">{lookup.error}</Empty>;
  }
  if (isPartial) {
    return <Empty title={`No loaded ${noun} matches`} />;
  }
  if (total > 0) {
    return (
      <Empty title={`No ${noun} matches`}>Enter the whole key, or clear the filter to see all entries.</Empty>
    );
  }
  return (
    <Empty title={`No ${error ? "recent " : ""}${noun}s`}>
      {state.mayChange ? howTo : "Sign in with the admin token to add one."}
    </Empty>
  );
}

/** An entry can have no effect, as for a client on an allow list. A network or a group has no single status. */
function Status({ row: { rule, target, shownAs } }: { readonly row: BanRow }): VNode | null {
  const { store, model } = useDashboard();
  const client = rule === WHOLE_SITE || !("client" in target) ? shownAs : target.client;
  if (client === undefined || isNetworkHash(client.hash ?? "")) {
    return null;
  }

  store.showStatuses([client]);
  const { state, isKnown } = model.getView(client);
  return isKnown || state !== "allowed" ? <StatusPill status={state} /> : null;
}

function Target({ row }: { readonly row: BanRow }): VNode {
  const { store } = useDashboard();
  const target = row.shownAs ? { client: row.shownAs } : row.target;

  // A network has no counter or timeline to open.
  if ("client" in target && isNetworkHash(target.client.hash ?? "")) {
    return (
      <span class="name-cell">
        <Key text={row.typedKey ?? target.client.key} />
        <Pill tone="neutral">
          {row.rule === WHOLE_SITE && isOneClient(target.client.key) ? "Address" : "Network"}
        </Pill>
      </span>
    );
  }

  if ("client" in target) {
    return (
      <span class="name-cell">
        <button type="button" class="row-button" onClick={() => store.openClient(target.client)}>
          <Key text={row.typedKey ?? target.client.key} />
        </button>
      </span>
    );
  }

  const attributes = formatCommonAttributes(target.common);
  return (
    <>
      <b>{describeTarget(row)}</b>
      {attributes && <span class="dim"> · {attributes}</span>}
    </>
  );
}

function RemoveEntry({ row, name }: { readonly row: BanRow; readonly name: ListName }): VNode {
  const { store, model } = useDashboard();
  const { rule, target, until, reason } = row;

  const remove = (): Promise<void> =>
    "client" in target
      ? changeClient(
          store,
          [target.client],
          [name === "blocks" ? { kind: "unban" } : { kind: "override", limit: null }],
          row.shownAs,
        )
      : changeGroup(store, { what: "unban", rule, common: target.common }, target.hashes, () => undefined);

  const entry = `${TEXTS[name].noun} of ${describeTarget(row)} ${describeRules([rule])}`;
  const details = `It applies ${formatUntil(until, model.now)}.${reason ? ` Reason: ${escapeUnsafe(reason)}` : ""}`;
  return <RemoveButton label={`Remove: ${entry}`} {...{ entry, details, remove }} />;
}
