/** Finds a customer in the usage report by its key. The report may show only hashes, which the page cannot compute. */
import type { VNode } from "preact";
import { useEffect, useState } from "preact/hooks";
import { fetchUsageKeys } from "../admin.ts";
import { getErrorMessage } from "../format.ts";
import { HASH } from "../snapshot.ts";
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

export function useCustomerLookup({ rule, from, to }: UsageQuery, filter: string): Lookup {
  const { store } = useDashboard();
  const [result, setResult] = useState<Lookup & { readonly filter: string }>({ filter: "", keys: [] });

  useEffect(() => {
    let isLatest = true;
    const load = async (): Promise<void> => {
      // A counter's hash differs from that in the report, so it helps only if a search has found its key.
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

  return result.filter === filter ? result : { keys: [], isLoading: filter !== "" };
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
      Usage is stored under other hashes than those under Clients. Enter the customer’s whole key instead.
    </Empty>
  ) : (
    <Empty title="No customer matches">Enter the whole key, or clear the filter to see all customers.</Empty>
  );
}
