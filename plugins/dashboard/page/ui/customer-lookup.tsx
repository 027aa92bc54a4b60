/** Finds a customer in the usage report by its key, or by the hash of its counter. */
import type { VNode } from "preact";
import { useRef } from "preact/hooks";
import { fetchUsageRows } from "../admin.ts";
import { listReportedPeriods } from "../clients/denial-history.ts";
import { HASH } from "../snapshot.ts";
import type { State } from "../stream/state.ts";
import {
  buildUsageRoute,
  type CustomerFilter,
  HASH_DIGITS_SHOWN,
  type UsageQuery,
  type UsageRow,
} from "../traffic/usage-report.ts";
import { Empty } from "./common.tsx";
import { useDashboard } from "./context.ts";
import { type Lookup, useKeyLookup } from "./key-lookup.ts";

/** Returns the hashes in the report of the clients whose counter's hash begins with a text, as far as the stream has shown them. */
function listUsageHashes(state: State, start: string): readonly string[] {
  const busy = [...state.keys.values()].flatMap(({ keys }) => keys);
  return [...busy, ...listReportedPeriods(state)].flatMap(({ key, usageKey }) =>
    usageKey !== undefined && key.startsWith(start) ? usageKey : [],
  );
}

export function useCustomerLookup(query: UsageQuery, filter: string): Lookup & Pick<CustomerFilter, "rows"> {
  const { store } = useDashboard();
  const { rule, from, to } = query;

  const route = buildUsageRoute(query);
  const id = `${route} ${filter}`;
  const rowsById = useRef(new Map<string, readonly UsageRow[]>()).current;

  const lookup = useKeyLookup(filter, route, async () => {
    // A counter's hash differs from that in the report, but a search may have found its key.
    const key = store.searchedKeys.get(filter) ?? filter;
    const range = { from: new Date(from).toISOString(), to: new Date(to).toISOString() };
    const rows = await fetchUsageRows(store.requireAccess(), { rule, key, ...range });
    rowsById.set(id, rows);
    return [...new Set(rows.map(({ hash }) => hash))];
  });

  const active = filter.length < HASH_DIGITS_SHOWN ? [] : listUsageHashes(store.state, filter.toLowerCase());
  return { ...lookup, hashes: [...lookup.hashes, ...active], rows: rowsById.get(id) };
}

export function NoCustomer({ filter, lookup }: { readonly filter: string; readonly lookup: Lookup }): VNode {
  if (lookup.isLoading) {
    return <Empty title="Searching…" />;
  }
  if (lookup.error !== undefined) {
    return <Empty title="The search failed">{lookup.error}</Empty>;
  }
  return HASH.test(filter) ? (
    <Empty title="This hash is not in the report">
      A hash works only for a customer who is active or was recently rejected. Enter the whole key instead.
    </Empty>
  ) : (
    <Empty title="No customer matches">Enter the whole key, or clear the filter to see all customers.</Empty>
  );
}
