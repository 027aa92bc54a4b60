/** Finds a client by an IP address, a key's value, part of a displayed key, or a hash. */
import type { VNode } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { type ClientStatus, isRejecting, pickStatus } from "../../../../shared/client-status.ts";
import { formatKey } from "../../../../shared/keys/display.ts";
import { isNetworkHash } from "../../../../shared/protocol/network-bans.ts";
import type { FoundClient } from "../../../api/logic/dashboard-stream.ts";
import { findClient } from "../admin.ts";
import { describeClientStatus } from "../clients/client-status.ts";
import { listDenialPeriods, listManualChanges } from "../clients/denial-history.ts";
import type { SelectedClient } from "../clients/selected-client.ts";
import { getErrorMessage, pluralize } from "../format.ts";
import { unescapeKey } from "../key-names.ts";
import { CloseButton, handleSubmit, Icon, Key } from "./common.tsx";
import { type Dashboard, useDashboard } from "./context.ts";

const MATCHES_MAX = 12;
const SEARCHING = "Searching…";

/** The result has clients instead of their statuses, because those change while it is shown. */
interface SearchResult {
  /** Without `message`, the result is the status of `best`. */
  readonly text: string;
  readonly message?: string;
  readonly matches?: readonly SelectedClient[];
  /** The match to open in the side panel. */
  readonly best?: SelectedClient | undefined;
}

export interface Search {
  readonly result: SearchResult | undefined;
  /** An empty text clears the result. */
  run(text: string): void;
}

export function useSearch(): Search {
  const dashboard = useDashboard();
  const { store } = dashboard;
  const [result, setResult] = useState<SearchResult | undefined>(undefined);
  const latest = useRef(0);

  const load = (text: string, onFound?: (found: SearchResult) => void): void => {
    latest.current += 1;
    const id = latest.current;
    if (text === "") {
      return;
    }
    void search(dashboard, text).then((found) => {
      if (id === latest.current) {
        setResult(found);
        onFound?.(found);
      }
    });
  };

  const run = (text: string): void => {
    setResult(text === "" ? undefined : { text, message: SEARCHING });
    load(text, ({ best }) => {
      if (best !== undefined) {
        store.openClient(best);
      } else if (store.ui.panel !== undefined) {
        // Otherwise the buttons of the previous client would seem to act on this one.
        store.closePanel();
      }
    });
  };

  useEffect(() => setResult(undefined), [store.ui.view]);
  // A result without clients, such as that of a network, has no status that the page could follow.
  useEffect(() => {
    if (result !== undefined && result.message !== SEARCHING && !result.best && !result.matches) {
      load(result.text);
    }
  }, [store.state.changes.get("").manualAt]);
  return { result, run };
}

/** Stores the statuses, and returns the found clients that can be opened. A network has no counter or timeline. */
function addFound(
  { store }: Dashboard,
  found: readonly FoundClient[],
  at: number,
): readonly SelectedClient[] {
  const { getReports } = store.buildModel();
  return found
    .filter(({ hash }) => !isNetworkHash(hash))
    .map(({ rule, hash, key, statuses }) => {
      // Rules that count by the same key are linked to each other.
      // A hash names a client under one rule only.
      const others = found.filter((other) => other.rule !== rule && other.key === key && key !== hash);
      const client = { rule, hash, key, others: others.map((other) => [other.rule, other.hash] as const) };
      store.searchedKeys.set(hash, key);
      const status = pickStatus(statuses);
      if (status !== undefined) {
        store.statuses.add({ client, status, at, reported: getReports(client).busy?.used });
      }
      return client;
    });
}

async function search(dashboard: Dashboard, text: string): Promise<SearchResult> {
  const { store } = dashboard;
  const { state } = store;
  const sentAt = store.now;
  let found: readonly FoundClient[] = [];
  let error: string | undefined;
  try {
    found = await findClient(store.requireAccess(), text);
  } catch (thrown) {
    error = getErrorMessage(thrown);
  }

  const candidates = addFound(dashboard, found, sentAt);
  const { limited, snapshot, now, rules, getView } = store.buildModel();
  const periods = listDenialPeriods(state);
  const history = new Set([...periods, ...listManualChanges(state)].map(({ hash }) => hash));
  // Every text is a possible key, so a client counts as found only if something is known about it under that rule.
  const hasData = ({ hash }: SelectedClient): boolean => {
    const { accounts = [], statuses = [] } = found.find((one) => one.hash === hash) ?? {};
    const isNotable = ({ used, hasQuota, bans, list }: ClientStatus): boolean =>
      used > 0 || !hasQuota || list !== undefined || bans.some(({ scope }) => scope !== "site");
    const hasEntry = accounts.some(({ override, topUp, credits }) => override || topUp || credits);
    return (
      statuses.some(isNotable) || hasEntry || history.has(hash) || state.everywhere.isLimited(hash ?? "", now)
    );
  };

  // Prefer the rule that rejects the client, and then one that the client has used.
  const rank = (client: SelectedClient): number => {
    const view = getView(client);
    return 2 * Number(isRejecting(view.state)) + Number(Boolean(view.used));
  };
  const exact = candidates.filter(hasData);
  const [best] = exact.toSorted((a, b) => rank(b) - rank(a));
  if (best !== undefined) {
    return { text, best, ...(exact.length > 1 && { matches: exact }) };
  }

  const banned = candidates.filter((client) => getView(client).state === "banned");
  if (banned.length > 0) {
    return { text, best: banned.find(({ rule }) => rules.get(rule)?.countsAddresses) ?? banned[0] };
  }
  if (found.some(({ accounts }) => accounts[0]?.bannedUntil)) {
    return { text, message: `${formatKey(text)}: banned. See Bans and overrides.` };
  }

  const needle = text.toLowerCase();
  const similar = new Map<string, SelectedClient>();
  for (const client of [...periods, ...snapshot.clients, ...limited]) {
    if (unescapeKey(client.key).toLowerCase().includes(needle) || client.hash?.startsWith(needle)) {
      similar.set(`${client.rule} ${client.hash ?? client.key}`, client);
    }
  }
  const matches = [...similar.values()].slice(0, MATCHES_MAX);
  if (matches.length > 0) {
    const message = `${pluralize(similar.size, "matching client")}:`;
    return { text, message, matches, best: similar.size === 1 ? matches[0] : undefined };
  }

  if (error !== undefined) {
    return { text, message: `The search failed: ${error}` };
  }
  return {
    text,
    message: found.every(({ accounts }) => accounts.length > 0)
      ? `${formatKey(text)}: no recent requests. Check the spelling, or enter the whole key.`
      : `${formatKey(text)}: its counter is unreachable. Try again in a moment.`,
  };
}

export function SearchForm({ search: { run } }: { readonly search: Search }): VNode {
  const field = useRef<HTMLInputElement>(null);
  return (
    <search>
      <form onSubmit={handleSubmit(() => run(field.current?.value.trim() ?? ""))}>
        <input
          id="find"
          ref={field}
          type="search"
          aria-label="Find a client"
          placeholder="Find an IP address or key"
          maxLength={1024}
          autocomplete="off"
          spellcheck={false}
        />
        <button type="submit" class="icon-button" aria-label="Search">
          <Icon name="search" />
        </button>
      </form>
    </search>
  );
}

export function SearchResults({ search: { result, run } }: { readonly search: Search }): VNode {
  const { store, model } = useDashboard();
  const { best, matches = [] } = result ?? {};
  store.showStatuses(best ? [best, ...matches] : matches);

  return (
    <div id="search-results" role="status" aria-live={best ? "off" : undefined}>
      {result && (
        <div class="callout">
          <div>
            <p id="find-answer">
              {result.message ?? (best && `${formatKey(result.text)}: ${describeClientStatus(model, best)}.`)}
            </p>
            <ul>
              {matches.map((client) => (
                <li key={`${client.rule} ${client.hash ?? client.key}`}>
                  <button type="button" class="link" onClick={() => store.openClient(client)}>
                    <Key text={client.key} /> under {client.rule}
                  </button>{" "}
                  <span class="dim">{describeClientStatus(model, client)}</span>
                </li>
              ))}
            </ul>
          </div>
          <CloseButton label="Clear the search" onClick={() => run("")} />
        </div>
      )}
    </div>
  );
}
