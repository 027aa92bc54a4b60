/**
 * Keeps the dashboard's view in the URL fragment, so that a shared link opens the same client, time and rule.
 * Browsers never send the fragment, so it appears in no server log. Keys may still be secret, so only their
 * hash is stored.
 */
import type { SelectedClient } from "./clients/selected-client.ts";
import { RANGE_NAMES, type RangeName } from "./traffic/traffic.ts";

export const VIEWS = ["overview", "clients", "bans", "usage", "demo"] as const;
export type View = (typeof VIEWS)[number];

export interface UrlState {
  readonly view?: View | undefined;
  readonly range?: RangeName | undefined;
  readonly client: SelectedClient | undefined;
  /** Unix time in milliseconds, or `undefined` for the present. */
  readonly at: number | undefined;
  /** The selected rule, if the dashboard is filtered to one. */
  readonly only?: string | undefined;
}

export function parseUrlState(fragment: string): UrlState {
  const query = new URLSearchParams(fragment.slice(1));
  const [rule, hash, at] = [query.get("rule"), query.get("client"), Date.parse(query.get("at") ?? "")];
  const isClient = rule !== null && hash !== null && /^[0-9a-f]{32}$/.test(hash);
  const only = query.get("only");
  const view = VIEWS.find((name) => name === query.get("view"));
  const range = RANGE_NAMES.find((name) => name === query.get("range"));
  return {
    client: isClient ? { rule, key: hash, hash } : undefined,
    at: Number.isNaN(at) ? undefined : at,
    ...(only && { only }),
    ...(view && { view }),
    ...(range && { range }),
  };
}

export function formatUrlState({ view, range, client, at, only }: UrlState): string {
  const query = new URLSearchParams();
  if (view !== undefined) {
    query.set("view", view);
  }
  if (range !== undefined) {
    query.set("range", range);
  }
  if (client !== undefined && client.hash !== null) {
    query.set("rule", client.rule);
    query.set("client", client.hash);
  }
  if (at !== undefined) {
    query.set("at", new Date(at).toISOString().slice(0, 16).concat("Z"));
  }
  if (only !== undefined) {
    query.set("only", only);
  }
  return query.size === 0 ? "" : `#${query}`;
}
