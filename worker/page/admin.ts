/** The page's calls to the HTTP API. */
import type { ChangeInForce } from "../../shared/telemetry/everywhere.ts";
import type { ChangedTogether, FoundClient, SignedChange } from "../../shared/telemetry/live.ts";
import type { ChosenClient } from "./overview.ts";

/** The address and token of the API. */
export interface Access {
  /** Ends with a slash. */
  readonly base: string;
  readonly token: string;
}

/** The call for the live stream. The selected client is sent in the body, because URLs are logged. */
export const liveCall = ({ base }: Access, chosen: ChosenClient | undefined) => ({
  url: `${base}v1/live`,
  ...(chosen !== undefined && { body: JSON.stringify(named(chosen)) }),
});

const SHOWN_AS_HASH = /^[0-9a-f]{16}(?:[0-9a-f]{16})?$/;
/** Masked keys end in `*`, and shortened ones in `…`. */
const isReadable = (key: string): boolean => !SHOWN_AS_HASH.test(key) && !/\*|…$/.test(key);

const isByHash = ({ key, hash }: ChosenClient): boolean => hash !== null && !isReadable(key);
const nameOf = (chosen: ChosenClient): string =>
  isByHash(chosen) && chosen.hash !== null ? chosen.hash : chosen.key;

/** A client in the form that the API expects. */
const named = (chosen: ChosenClient) => ({
  rule: chosen.rule,
  key: nameOf(chosen),
  ...(isByHash(chosen) && { by: "hash" }),
});

/**
 * True if the client's owner can be asked. Before a client is claimed, only its displayed key is known, which
 * may be incomplete.
 */
export const isReachable = ({ key, hash }: ChosenClient): boolean => hash !== null || isReadable(key);

export type OrderKind = "unblock" | "block" | "override";

/** A person's order about a client. */
export interface Order {
  readonly kind: OrderKind;
  readonly seconds?: number;
  readonly limit?: number;
  readonly who?: string;
}

interface Changed {
  readonly accounts: readonly { readonly everywhereBy?: number }[];
}

/**
 * Carries out an order. Rejects with a message for the person.
 * @returns when the change is in force everywhere, ms since 1970; 0 if it already is
 */
export async function carryOut(
  access: Access,
  client: ChosenClient,
  { kind, ...order }: Order,
): Promise<number> {
  const answer = await ask(access, kind, { ...named(client), ...order });
  return Math.max(0, ...(answer as Changed).accounts.map(({ everywhereBy = 0 }) => everywhereBy));
}

/** Finds a client by its original key. */
export const find = async (access: Access, key: string): Promise<readonly FoundClient[]> =>
  ((await ask(access, "find", { key })) as { readonly found: readonly FoundClient[] }).found;

/** Blocks or admits several clients at once. */
export const together = async (access: Access, body: object): Promise<ChangedTogether> =>
  (await ask(access, "together", body)) as ChangedTogether;

/** Ends a manual change. */
export const endChange = async (access: Access, { call, body }: ChangeInForce["end"]): Promise<void> =>
  void (await ask(access, call, body));

/** Why a change of a rule was not made yet, and the `confirm` with which it will be. */
export interface Unconfirmed {
  readonly clients: number;
  readonly changes: readonly SignedChange[];
  readonly confirm: number;
}

/** Changes a rule for everybody. Resolves to `undefined` once that is done. */
export async function changeRule(
  access: Access,
  rule: string,
  body: object,
): Promise<Unconfirmed | undefined> {
  const response = await fetch(`${access.base}v1/rules/${encodeURIComponent(rule)}`, posting(access, body));
  if (response.status === 409) return (await response.json()) as Unconfirmed;
  await jsonOf(response);
  return undefined;
}

const posting = ({ token }: Access, body: object): RequestInit => ({
  method: "POST",
  headers: { authorization: `Bearer ${token}` },
  body: JSON.stringify(body),
});

const ask = (access: Access, path: string, body: object): Promise<unknown> =>
  answerOf(`${access.base}v1/${path}`, posting(access, body));

/**
 * The hubs' history, by region. Regions without an answer are missing.
 * @param query `from=` or `at=`, ms since 1970
 */
export const history = async <T>(
  { base, token }: Access,
  query: string,
): Promise<Readonly<Record<string, T>>> =>
  (
    (await answerOf(`${base}v1/history?${query}`, { headers: { authorization: `Bearer ${token}` } })) as {
      readonly regions: Readonly<Record<string, T>>;
    }
  ).regions;

/** The JSON of a response. Rejects with the message of an error response. */
export async function answerOf(url: string, init: RequestInit = {}): Promise<unknown> {
  return jsonOf(await fetch(url, { cache: "no-store", ...init }));
}

async function jsonOf(response: Response): Promise<unknown> {
  const text = await response.text();
  if (response.ok) return JSON.parse(text);
  throw new Error(detailOf(text) ?? `the Worker answered ${response.status}`);
}

/** The message of an error response, if it has one. */
export function detailOf(text: string): string | undefined {
  try {
    const { detail } = JSON.parse(text) as { detail?: unknown };
    return typeof detail === "string" ? detail : undefined;
  } catch {
    return undefined;
  }
}
