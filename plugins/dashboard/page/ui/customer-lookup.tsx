/** Finds a customer in the usage report by its key. The report may show only hashes, which the page cannot compute. */
import type { VNode } from "preact";
import { useEffect, useState } from "preact/hooks";
import { fetchUsageKeys } from "../admin.ts";
import { listReportedPeriods } from "../clients/denial-history.ts";
import { getErrorMessage } from "../format.ts";
import { HASH } from "../snapshot.ts";
import type { State } from "../stream/state.ts";
import type { UsageQuery } from "../traffic/usage-report.ts";
import { Empty } from "./common.tsx";
import { useDashboard } from "./context.ts";

/** The lookup starts once the operator has stopped typing for this long. */
const TYPING_PAUSE_MS = 400;

interface Lookup {
  /** The customer's keys in the report. */
  readonly keys: readonly string[];
  readonly isLoading?: boolean;
  readonly error?: string;
}

/** Returns the keys in the report of the clients whose hash begins with a text, as far as the stream has shown them. */
function listUsageKeys(state: State, start: string): readonly string[] {
  const busy = [...state.keys.values()].flatMap(({ keys }) => keys);
  return [...busy, ...listReportedPeriods(state)].flatMap(({ key, usageKey }) =>
    usageKey !== undefined && key.startsWith(start) ? usageKey : [],
  );
}

export function useCustomerLookup({ rule, from, to }: UsageQuery, filter: string): Lookup {
  const { store } = useDashboard();
  const [result, setResult] = useState<Lookup & { readonly filter: string }>({ filter: "", keys: [] });

  useEffect(() => {
    let isLatest = true;
    const load = async (): Promise<void> => {
      // A counter's hash differs from that in the report, but a search may have found its key.
      const searched = store.searchedKeys.get(filter);
      const range = { from: new Date(from).toISOString(), to: new Date(to).toISOString() };
      const query = { rule, key: searched ?? filter, by: "month", ...range };
      const found = await fetchUsageKeys(store.requireAccess(), query).then(
        (keys): Lookup => ({ keys }),
        (error: unknown): Lookup => ({ keys: [], error: getErrorMessage(error) }),
      );
      if (isLatest) {
        setResult({ ...found, filter });
      }
    };

    const timer = filter === "" ? undefined : setTimeout(load, TYPING_PAUSE_MS);
    return () => {
      isLatest = false;
      clearTimeout(timer);
    };
  }, [store, rule, from, to, filter]);

  const lookup = result.filter === filter ? result : { keys: [], isLoading: filter !== "" };
  return { ...lookup, keys: [...lookup.keys, ...listUsageKeys(store.state, filter.toLowerCase())] };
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
