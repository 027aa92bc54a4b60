/** Finds a client by an IP address, a key's value, part of a displayed key, or a hash. */
import type { VNode } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { formatKey } from "../../../../shared/keys/display.ts";
import type { FoundClient, LiveClient } from "../../../../shared/protocol/dashboard-stream.ts";
import { isNetworkHash } from "../../../../shared/protocol/network-bans.ts";
import { findClient } from "../admin.ts";
import { describeClientStatus } from "../clients/client-status.ts";
import { listDenialPeriods, listManualChanges } from "../clients/denial-history.ts";
import type { SelectedClient } from "../clients/selected-client.ts";
import { getErrorMessage, pluralize } from "../format.ts";
import { CloseButton, handleSubmit, Icon, Key } from "./common.tsx";
import { type Dashboard, useDashboard } from "./context.ts";

const MATCHES_MAX = 12;

interface Match {
  readonly client: SelectedClient;
  /** The client's state in one sentence. */
  readonly status: string;
}

interface SearchResult {
  readonly message: string;
  readonly matches?: readonly Match[];
  /** The match to open in the side panel. */
  readonly best?: Match | undefined;
}

export interface Search {
  readonly result: SearchResult | undefined;
  /** An empty text clears the result. */
  run(text: string): void;
}

export function useSearch(): Search {
  const dashboard = useDashboard();
  const [result, setResult] = useState<SearchResult | undefined>(undefined);
  const latest = useRef(0);
  useEffect(() => setResult(undefined), [dashboard.store.ui.view]);
  const run = (text: string): void => {
    latest.current += 1;
    const id = latest.current;
    setResult(text === "" ? undefined : { message: "Searching…" });
    if (text === "") {
      return;
    }
    void search(dashboard, text).then((found) => {
      if (id !== latest.current) {
        return;
      }
      setResult(found);
      if (found.best !== undefined) {
        dashboard.store.openClient(found.best.client);
      }
    });
  };
  return { result, run };
}

async function search({ store }: Dashboard, text: string): Promise<SearchResult> {
  const { state } = store;
  let found: readonly FoundClient[] = [];
  let error: string | undefined;
  try {
    found = await findClient(store.requireAccess(), text);
  } catch (thrown) {
    error = getErrorMessage(thrown);
  }
  const { limited, snapshot, now } = store.buildModel();
  const periods = listDenialPeriods(state);
  const toMatch = (client: SelectedClient, accounts: LiveClient["accounts"] = []): Match => ({
    client,
    status: describeClientStatus(state, limited, client, accounts, now),
  });
  const history = new Set([...periods, ...listManualChanges(state)].map(({ hash }) => hash));
  // Every text is a possible key, so a client counts as found only if something is known about it.
  const hasData = ({ hash, accounts }: FoundClient): boolean =>
    accounts.some(({ count, blockedUntil, override }) => count > 0 || blockedUntil || override) ||
    history.has(hash) ||
    state.everywhere.isLimited(hash, now);
  // A network has no counter or timeline to open.
  const exact = found
    .filter((client) => hasData(client) && !isNetworkHash(client.hash))
    .map(({ rule, hash, key, accounts }) => {
      // Rules that count by the same key are linked to each other.
      const others = found.filter((other) => other.rule !== rule && other.key === key);
      return toMatch({ rule, hash, key, others: others.map((other) => [other.rule, other.hash]) }, accounts);
    });
  // Prefer the rule that rejects the client.
  const best = exact.find(({ status }) => !/^(?:allowed|not)\b/.test(status)) ?? exact[0];
  if (best !== undefined) {
    return {
      message: `${formatKey(text)}: ${best.status}.`,
      best,
      ...(exact.length > 1 && { matches: exact }),
    };
  }

  if (found.some(({ accounts }) => accounts[0]?.bannedUntil)) {
    return { message: `${formatKey(text)}: banned. See Bans and overrides.` };
  }

  const needle = text.toLowerCase();
  const similar = new Map<string, SelectedClient>();
  for (const client of [...periods, ...snapshot.clients, ...limited]) {
    if (client.key.toLowerCase().includes(needle) || client.hash?.startsWith(needle)) {
      similar.set(`${client.rule} ${client.hash ?? client.key}`, client);
    }
  }
  const matches = [...similar.values()].slice(0, MATCHES_MAX).map((client) => {
    const isLimited = limited.some(({ hash }) => hash === client.hash);
    return isLimited ? toMatch(client) : { client, status: "" };
  });
  if (matches.length > 0) {
    return {
      message: `${pluralize(similar.size, "matching client")}:`,
      matches,
      best: similar.size === 1 ? matches[0] : undefined,
    };
  }
  if (error !== undefined) {
    return { message: `The search failed: ${error}` };
  }
  return {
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
  const { store } = useDashboard();
  return (
    <div id="search-results" role="status">
      {result && (
        <div class="callout">
          <div>
            <p id="find-answer">{result.message}</p>
            <ul>
              {result.matches?.map(({ client, status }) => (
                <li key={`${client.rule} ${client.hash ?? client.key}`}>
                  <button type="button" class="link" onClick={() => store.openClient(client)}>
                    <Key text={client.key} /> under {client.rule}
                  </button>{" "}
                  <span class="dim">{status}</span>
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
