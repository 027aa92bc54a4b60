/** Finds a client by an IP address, a key's value, part of a displayed key, or a hash. */
import { formatKey } from "../../../shared/keys/display.ts";
import type { FoundClient, LiveClient } from "../../../shared/protocol/dashboard-stream.ts";
import { byId, html, setText } from "./dom.ts";
import type { SelectedClient } from "./selected-client.ts";

/** The maximum number of matching clients to list. */
const MATCHES_MAX = 12;

export interface FindOptions {
  /**
   * Interprets the text as a key under each rule and queries the owners. Rejects with a message for the
   * operator.
   */
  find(text: string): Promise<readonly FoundClient[]>;
  /** All clients that the page knows. */
  listKnown(): readonly SelectedClient[];
  /** Returns true if the client is or was limited, or was changed manually. */
  hasHistory(hash: string): boolean;
  select(client: SelectedClient): void;
  /** The client's state in one sentence. */
  describe(client: SelectedClient, accounts: LiveClient["accounts"]): string;
}

/** A client under one rule, with its owners' replies. */
type SearchMatch = SelectedClient & { readonly accounts: LiveClient["accounts"] };

export class Finder {
  readonly #options: FindOptions;
  readonly #result = byId("find-answer", HTMLElement);
  readonly #list = byId("found", HTMLElement);

  constructor(options: FindOptions) {
    this.#options = options;
    byId("find-form", HTMLFormElement).addEventListener("submit", (event) => {
      event.preventDefault();
      void this.#find(byId("find", HTMLInputElement).value.trim());
    });
  }

  async #find(text: string): Promise<void> {
    this.#list.replaceChildren();
    setText(this.#result, text === "" ? "" : "Looking …");
    if (text === "") return;
    const matches = this.#findKnown(text);
    // A hash is never used as a key.
    const isHash = /^[0-9a-f]{16,32}$/.test(text);
    try {
      const found = isHash ? [] : await this.#options.find(text);
      const results = toSearchMatches(found, text).filter((client) => this.#hasData(client));
      if (results.length > 0) this.#showResults(text, results);
      else if (matches.length > 0) this.#showChoices(matches, "Clients that fit:");
      else this.#showNotFound(text, found);
    } catch (error) {
      if (matches.length > 0) this.#showChoices(matches, "Clients that fit:");
      else setText(this.#result, error instanceof Error ? error.message : String(error));
    }
  }

  /** Known clients whose displayed key contains the text, or whose hash begins with it. */
  #findKnown(text: string): readonly SelectedClient[] {
    const needle = text.toLowerCase();
    const seen = new Set<string>();
    return this.#options.listKnown().filter(({ rule, key, hash }) => {
      const isMatch = key.toLowerCase().includes(needle) || hash?.startsWith(needle);
      const name = `${rule} ${hash ?? key}`;
      return isMatch && !seen.has(name) && seen.add(name);
    });
  }

  /** Every text is a possible key, so a client counts as found only if something is known about it. */
  #hasData({ hash, accounts }: SearchMatch): boolean {
    const isCounted = accounts.some(
      ({ count, blockedUntil, override }) => count > 0 || blockedUntil || override,
    );
    return isCounted || (hash !== null && this.#options.hasHistory(hash));
  }

  #showNotFound(text: string, found: readonly FoundClient[]): void {
    const allReplied = found.every(({ accounts }) => accounts.length > 0);
    const message = allReplied
      ? "Never seen. Is it spelt right?"
      : "Nobody here knows it, and who would count it does not answer. Try again in a moment.";
    setText(this.#result, `${formatKey(text)}: ${message}`);
  }

  #showResults(text: string, results: readonly SearchMatch[]): void {
    const descriptions = results.map((client) => ({
      client,
      text: this.#options.describe(client, client.accounts),
    }));
    // Show the rule that denies the client, if there is one.
    const worst = descriptions.find((entry) => !/^(?:admitted|not)\b/.test(entry.text)) ?? descriptions[0];
    setText(this.#result, `${formatKey(text)}: ${worst?.text}.`);
    if (descriptions.length > 1) this.#showChoices(results);
    if (worst !== undefined) this.#options.select(worst.client);
  }

  #showChoices(clients: readonly (SelectedClient & Partial<SearchMatch>)[], title?: string): void {
    if (title !== undefined) setText(this.#result, title);
    this.#list.replaceChildren(
      ...clients.slice(0, MATCHES_MAX).map((client) => {
        const name = title === undefined ? client.rule : `${formatKey(client.key)}, ${client.rule}`;
        const button = html("button", { type: "button", class: "link" }, name);
        button.addEventListener("click", () => this.#options.select(client));
        return html("li", {}, button, ` ${this.#options.describe(client, client.accounts ?? [])}`);
      }),
    );
    const single = title !== undefined && clients.length === 1 ? clients[0] : undefined;
    if (single !== undefined) this.#options.select(single);
  }
}

/** One client for each rule. Rules that count by the same key are linked to each other. */
const toSearchMatches = (found: readonly FoundClient[], text: string): readonly SearchMatch[] =>
  found.map(({ rule, hash, accounts, key }) => ({
    ...{ rule, hash, accounts, key: key ?? text },
    others: found
      .filter((other) => other.rule !== rule && other.key === key)
      .map((other) => [other.rule, other.hash] as const),
  }));
