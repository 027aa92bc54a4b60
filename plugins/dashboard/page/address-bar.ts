/**
 * Keeps the dashboard's view in the URL fragment, so that a shared link opens the same client, time and rule.
 * Browsers never send the fragment, so it appears in no server log. Keys may still be secret, so only their
 * hash is stored.
 */
import type { SelectedClient } from "./selected-client.ts";

export interface UrlState {
  readonly client: SelectedClient | undefined;
  /** Unix time in milliseconds, or `undefined` for the present. */
  readonly at: number | undefined;
  /** The selected rule, if the dashboard is filtered to one. */
  readonly only?: string | undefined;
}

export const SANDBOX_FRAGMENT = "#sandbox";

export function parseUrlState(fragment: string): UrlState {
  const query = new URLSearchParams(fragment.slice(1));
  const [rule, hash, at] = [query.get("rule"), query.get("client"), Date.parse(query.get("at") ?? "")];
  const isClient = rule !== null && hash !== null && /^[0-9a-f]{32}$/.test(hash);
  const only = query.get("only");
  return {
    client: isClient ? { rule, key: hash, hash } : undefined,
    at: Number.isNaN(at) ? undefined : at,
    ...(only && { only }),
  };
}

export function formatUrlState({ client, at, only }: UrlState): string {
  const query = new URLSearchParams();
  if (client !== undefined && client.hash !== null) {
    query.set("rule", client.rule);
    query.set("client", client.hash);
  }
  if (at !== undefined) query.set("at", new Date(at).toISOString().slice(0, 16).concat("Z"));
  if (only !== undefined) query.set("only", only);
  return query.size === 0 ? "" : `#${query}`;
}
