/** The dashboard's calls to the HTTP API. */

import { findAlgorithm } from "../../../shared/algorithms/table.ts";
import type { CommandResult } from "../../../shared/protocol/command-result.ts";
import type { AttributedRuleChange } from "../../../shared/protocol/manual-change.ts";
import { LIMIT_MAX, LIMIT_TIMES_WINDOW_MAX } from "../../../shared/rules/bounds/limit-max.ts";
import { replaceUnlimited, reviveUnlimited } from "../../../shared/unlimited.ts";
import { encodeSeconds } from "../../../worker/operations/request-bounds.ts";
import type { BulkChangeResult, FoundClient, LiveRule } from "../../api/logic/dashboard-stream.ts";
import type { BanHints, StatusRequest, StatusResult } from "../../api/logic/status-query.ts";
import type { SelectedClient } from "./clients/selected-client.ts";
import type { UsageReport, UsageRow } from "./traffic/usage-report.ts";
import { rewordForPage } from "./worker-texts.ts";

/** The base URL and the token of the API. */
export interface ApiAccess {
  /** Ends with a slash. */
  readonly base: string;
  readonly token: string;
}

/**
 * Builds the request for the live stream. The selected client is sent in the body, because URLs are logged.
 */
export function buildLiveRequest(
  { base }: ApiAccess,
  selected: SelectedClient | undefined,
  bans?: BanHints["bans"],
) {
  const client = selected !== undefined && canQueryOwner(selected) && toApiClient(selected);
  return {
    url: `${base}v1/live`,
    ...(client && { body: JSON.stringify({ ...client, ...(bans?.length && { bans }) }) }),
  };
}

const HASH_PATTERN = /^[0-9a-f]{16}(?:[0-9a-f]{16})?$/;
/** Masked keys end in `*`, and shortened ones in `…`. */
const isReadable = (key: string): boolean => !HASH_PATTERN.test(key) && !/\*|…$/.test(key);

/** A readable key lets the Worker check the rule's lists. One with escapes can stand for two counters. */
const isByHash = ({ key, hash }: SelectedClient): boolean =>
  hash !== null && (!isReadable(key) || key.includes("%"));
const getKeyOrHash = (selected: SelectedClient): string =>
  isByHash(selected) && selected.hash !== null ? selected.hash : selected.key;

/** Converts a client to the format that the API expects. */
export const toApiClient = (selected: SelectedClient) => ({
  rule: selected.rule,
  key: getKeyOrHash(selected),
  ...(isByHash(selected) && { by: "hash" as const }),
});

export const hasReadableKey = (client: SelectedClient): boolean => !isByHash(client);

/**
 * Returns true if the client's owner can be queried. If an isolate reports no hash, the page knows only the
 * displayed key, which may be incomplete.
 */
export const canQueryOwner = ({ key, hash }: SelectedClient): boolean => hash !== null || isReadable(key);

/** The route of an action. */
export type OperatorActionKind = "unban" | "reset" | "block" | "override";

/** Returns a rule's highest possible limit. Version 0.10.0 has stored it for "No limit". */
export const getMaxLimit = (rule: LiveRule | undefined): number =>
  rule?.maxOverride ??
  (rule !== undefined && findAlgorithm(rule.algorithm)?.refillsEvenly
    ? Math.floor(LIMIT_TIMES_WINDOW_MAX / rule.windowMs)
    : LIMIT_MAX);
export const isUnlimited = (limit: number | null | undefined, rule: LiveRule | undefined): boolean =>
  (limit ?? 0) >= getMaxLimit(rule);

/** In seconds. */
export type ActionDuration = number | "forever";

/** An operator's action on a client. */
export interface OperatorAction {
  readonly kind: OperatorActionKind;
  readonly seconds?: ActionDuration;
  /** `null` removes an override. */
  readonly limit?: number | null;
  readonly who?: string;
  readonly reason?: string;
  /** Lets a ban replace a longer one. */
  readonly replace?: true;
  /** Confirms the ban of a very wide network, or that a hash is that of an IP address. */
  readonly confirm?: boolean;
}

interface OperatorActionResponse {
  readonly accounts: readonly Partial<
    Pick<CommandResult, "rule" | "key" | "everywhereBy" | "blockedUntil" | "bannedUntil" | "override">
  >[];
  readonly warning?: string;
  readonly found?: boolean;
  readonly keptLongerBan?: boolean;
  readonly bannedNetworks?: readonly string[];
  readonly siteBans?: readonly string[];
}

export interface ActionResult {
  /** When the change takes effect everywhere, as Unix time in milliseconds; 0 if it already has. */
  readonly effectiveAt: number;
  /** Why the change may have no effect on requests. */
  readonly warning: string | undefined;
  /** False if there was nothing to undo. */
  readonly found?: boolean | undefined;
  /** True if the client already had a longer ban, which stays. */
  readonly keptLongerBan?: boolean | undefined;
  /** The key as the Worker displays it. */
  readonly key?: string | undefined;
  /** Until when the client is rejected after the change. */
  readonly blockedUntil?: number | undefined;
  /** Until when the client is banned after the change. */
  readonly bannedUntil?: number | undefined;
  /** The limit of the client's override after the change. */
  readonly overrideLimit?: number | undefined;
}

/** Executes an action. Rejects with a message for the operator. */
export async function executeAction(
  access: ApiAccess,
  client: SelectedClient,
  { kind, ...action }: OperatorAction,
): Promise<ActionResult> {
  return toActionResult(await postJson(access, kind, { ...toApiClient(client), ...action }));
}

/** Returns what still rejects a client, in the form of an action's result. */
export const inspectClient = async (access: ApiAccess, client: SelectedClient): Promise<ActionResult> =>
  toActionResult(await postJson(access, "inspect", toApiClient(client)));

function toActionResult(response: unknown): ActionResult {
  const { accounts, warning, found, keptLongerBan } = response as OperatorActionResponse;
  return {
    effectiveAt: Math.max(0, ...accounts.map(({ everywhereBy = 0 }) => everywhereBy)),
    warning: warning && rewordForPage(warning),
    found,
    keptLongerBan,
    key: accounts[0]?.key,
    blockedUntil: Math.max(0, ...accounts.map(({ blockedUntil }) => blockedUntil ?? 0)) || undefined,
    bannedUntil: Math.max(0, ...accounts.map(({ bannedUntil }) => bannedUntil ?? 0)) || undefined,
    overrideLimit: accounts[0]?.override?.limit,
  };
}

/** Finds a client by its original key. */
export const findClient = async (access: ApiAccess, key: string): Promise<readonly FoundClient[]> =>
  ((await postJson(access, "find", { key })) as { readonly found: readonly FoundClient[] }).found;

export const fetchStatuses = async (access: ApiAccess, request: StatusRequest): Promise<StatusResult> =>
  (await postJson(access, "status", request)) as StatusResult;

/** Returns the rows of a usage report on one customer. The key is sent in the body, because URLs are logged. */
export async function fetchUsageRows(access: ApiAccess, query: object): Promise<readonly UsageRow[]> {
  return ((await postJson(access, "usage", query)) as UsageReport).usage;
}

export interface TopUp {
  readonly amount: number;
  readonly carryOver: boolean;
  readonly idempotencyKey: string;
  readonly who?: string;
}

/** Returns the Worker's warning, if it has one, and whether an earlier submission has already made the change. */
export async function executeTopUp(
  access: ApiAccess,
  client: SelectedClient,
  topUp: TopUp,
): Promise<{ readonly warning: string | undefined; readonly duplicate: boolean }> {
  const response = await postJson(access, "top-up", { ...toApiClient(client), ...topUp });
  const { decision, duplicate } = response as {
    readonly decision: { readonly warning?: string };
    readonly duplicate: boolean;
  };
  return { warning: decision.warning && rewordForPage(decision.warning), duplicate };
}

/** Returns the warning about the banned networks and site-wide bans that reject a client with a readable key. */
export async function fetchBanWarning(
  access: ApiAccess,
  client: SelectedClient,
): Promise<string | undefined> {
  if (isByHash(client)) {
    return undefined;
  }
  const response = (await postJson(access, "inspect", toApiClient(client))) as OperatorActionResponse;
  return response.bannedNetworks || response.siteBans ? toActionResult(response).warning : undefined;
}

/** Returns the client's override, if that ends after a time. */
export async function fetchLongerOverride(
  access: ApiAccess,
  client: SelectedClient,
  until: number,
): Promise<NonNullable<CommandResult["override"]> | undefined> {
  const { accounts } = (await postJson(access, "inspect", toApiClient(client))) as OperatorActionResponse;
  // Further accounts are those of other rules that reject the client.
  const account = accounts.find(
    ({ rule, override }) => rule === client.rule && (override?.until ?? 0) > until,
  );
  return account?.override ?? undefined;
}

/** Changes several clients at once. */
export const changeInBulk = async (access: ApiAccess, body: object): Promise<BulkChangeResult> =>
  (await postJson(access, "together", body)) as BulkChangeResult;

/** Why a rule change has not been applied yet, and the `confirm` value that will apply it. */
export interface UnconfirmedRuleChange {
  readonly clients: number;
  readonly changes: readonly AttributedRuleChange[];
  readonly confirm: number;
}

/**
 * Changes a rule for all clients. Resolves to `undefined` if the change was applied, or to the details if it
 * needs confirmation.
 */
export async function changeRule(
  access: ApiAccess,
  rule: string,
  body: object,
): Promise<UnconfirmedRuleChange | undefined> {
  const response = await send(
    `${access.base}v1/rules/${encodeURIComponent(rule)}`,
    buildPostInit(access, body),
  );
  if (response.status === 409) {
    return (await response.json()) as UnconfirmedRuleChange;
  }
  await readJson(response);
  return undefined;
}

const buildPostInit = ({ token }: ApiAccess, body: object): RequestInit => ({
  method: "POST",
  headers: { authorization: `Bearer ${token}` },
  body: JSON.stringify(body, (name, value) =>
    name === "seconds" ? encodeSeconds(value) : replaceUnlimited(name, value),
  ),
});

const postJson = (access: ApiAccess, path: string, body: object): Promise<unknown> =>
  fetchJson(`${access.base}v1/${path}`, buildPostInit(access, body));

/**
 * Fetches the hubs' history, by region. Regions that did not reply are missing.
 * @param query `from=` or `at=`, with Unix time in milliseconds
 */
export const fetchHistory = async <T>(
  access: ApiAccess,
  query: string,
): Promise<Readonly<Record<string, T>>> =>
  (
    JSON.parse(await (await fetchRoute(access, `history?${query}`)).text(), reviveUnlimited) as {
      readonly regions: Record<string, T>;
    }
  ).regions;

/** Calls a `GET` route of the API. Rejects with the message of an error response. */
export async function fetchRoute({ base, token }: ApiAccess, route: string): Promise<Response> {
  const headers = { authorization: `Bearer ${token}` };
  const response = await send(`${base}v1/${route}`, { headers });
  if (!response.ok) {
    await readJson(response);
  }
  return response;
}

/** Fetches a URL and parses its JSON. Rejects with the message of an error response. */
export async function fetchJson(url: string, init: RequestInit = {}): Promise<unknown> {
  return readJson(await send(url, init));
}

/** Returns a response whose body has arrived, so that reading it cannot fail with a message of the browser. */
async function send(url: string, init: RequestInit): Promise<Response> {
  try {
    const response = await fetch(url, { cache: "no-store", ...init });
    return new Response((await response.text()) || null, { status: response.status });
  } catch {
    throw new Error("the Worker did not respond");
  }
}

async function readJson(response: Response): Promise<unknown> {
  const text = await response.text();
  if (response.ok) {
    return JSON.parse(text, reviveUnlimited);
  }
  throw new Error(parseErrorDetail(text) ?? `the Worker responded with ${response.status}`);
}

/** The message of an error response, if it has one. */
export function parseErrorDetail(text: string): string | undefined {
  try {
    const { detail } = JSON.parse(text) as { detail?: unknown };
    return typeof detail === "string" ? rewordForPage(detail) : undefined;
  } catch {
    return undefined;
  }
}
