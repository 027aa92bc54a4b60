/** Connects a view to its loader, and shows how old the loaded data is. */
import type { VNode } from "preact";
import { useEffect, useMemo } from "preact/hooks";
import { pluralize } from "../format.ts";
import { ViewLoader, type ViewSource } from "../view-loader.ts";
import { useDashboard } from "./context.ts";

/** @param id identifies the source. Another id starts another loader. */
export function useViewLoader<Data>(id: string, createSource: () => ViewSource<Data>): ViewLoader<Data> {
  const { store } = useDashboard();
  const loader = useMemo(
    () =>
      new ViewLoader(
        createSource(),
        () => Date.now(),
        () => store.renderNow(),
      ),
    [id],
  );

  // This runs after every render, and the dashboard renders at least once a second.
  useEffect(() => {
    if (!document.hidden) {
      loader.poll();
    }
  });
  return loader;
}

function formatAge(ms: number): string {
  const minutes = Math.floor(ms / 60_000);
  if (minutes < 1) {
    return "just now";
  }
  return `${minutes < 120 ? pluralize(minutes, "minute") : pluralize(Math.floor(minutes / 60), "hour")} ago`;
}

interface DataAgeProps {
  readonly loader: ViewLoader<unknown>;
  /** What the loader loads, such as "bans". */
  readonly name: string;
}

export function DataAge({ loader, name }: DataAgeProps): VNode {
  const { store } = useDashboard();
  const refresh = (): void => {
    loader.refresh();
    store.renderNow();
  };

  return (
    <>
      {loader.data !== undefined && <span class="dim">Loaded {formatAge(Date.now() - loader.loadedAt)}</span>}
      <button type="button" aria-label={`Refresh ${name}`} aria-busy={loader.isLoading} onClick={refresh}>
        Refresh
      </button>
    </>
  );
}
