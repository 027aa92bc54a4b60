/** Formats the tables of the operator commands. */

import * as v from "valibot";
import { CLIENT_STATES, type ClientState, getClientState } from "../../shared/client-status.ts";
import { isForever } from "../../shared/forever.ts";
import { escapeUnsafe } from "../../shared/quote.ts";
import { formatNumber, formatTable } from "../terminal/columns.ts";

/** Unix time in milliseconds, within the range of `Date`. */
export const timeSchema = v.pipe(v.number(), v.minValue(0), v.maxValue(8.64e15));

export const limitSchema = v.union([v.number(), v.literal("unlimited")]);

/** Formats a time as ISO 8601 in UTC, to the second. */
export const formatTime = (ms: number): string => new Date(ms).toISOString().replace(/\.\d+/, "");

/** Returns `undefined` under a ban that outlasts the counter, because `resetAt` is then the end of that ban. */
export function formatReset(resetAt: number, bannedUntil: number | null): string | undefined {
  if (resetAt <= (bannedUntil ?? 0)) {
    return undefined;
  }
  return isForever(resetAt) ? "never" : formatTime(resetAt);
}

/** Formats the end of a ban or an override. */
export const formatEnd = (ms: number): string => (isForever(ms) ? "forever" : `until ${formatTime(ms)}`);

/** The fields of an account or a claim that say why the client is rejected. */
export const statusSchema = v.object({
  blockedUntil: v.nullable(timeSchema),
  bannedUntil: v.nullable(timeSchema),
});

export const stateSchema = v.optional(v.picklist(CLIENT_STATES));

type Times = v.InferOutput<typeof statusSchema>;

/** A Worker may not have read the state, or may be too old to return it. */
const guessState = ({ blockedUntil, bannedUntil }: Times): ClientState =>
  getClientState({
    hasQuota: blockedUntil === null,
    bans: bannedUntil === null ? [] : [{ scope: "client", until: bannedUntil }],
    isEnforced: true,
  });

export function formatStatus(client: Times & { readonly state?: ClientState | undefined }): string {
  const { blockedUntil, bannedUntil, state = guessState(client) } = client;
  const overLimit = `over its limit${blockedUntil === null ? "" : ` ${formatEnd(blockedUntil)}`}`;

  switch (state) {
    case "banned":
      return bannedUntil === null
        ? "banned"
        : `banned ${formatEnd(bannedUntil)}${(blockedUntil ?? 0) > bannedUntil ? `, ${overLimit}` : ""}`;
    case "over":
    case "at-limit":
      return overLimit;
    case "denied":
      return "on the deny list";
    case "not-enforced":
      return "not blocked, because the rule is not enforced";
    default:
      return "not blocked";
  }
}

/** True if the Worker shows a client only by its hash, or a site-wide ban only by the hash of its address. */
export const isHash = (key: string): boolean => /^(?:[\da-f]{32}|hash=[\da-f]{36})$/.test(key);

type Cell = string | number | undefined;

/** Returns the lines of a table. Columns of numbers are right-aligned, and columns without any value are left out. */
export function formatRows<Item>(
  items: readonly Item[],
  columns: Readonly<Record<string, (item: Item) => Cell>>,
): string[] {
  const shown = Object.entries(columns)
    .map(([title, read]) => ({ title, cells: items.map(read) }))
    .filter(({ cells }) => cells.some((cell) => cell !== undefined));
  // Cells are escaped before they are measured. A line break in one would otherwise start a row of its own.
  const formatCell = (cell: Cell): string =>
    typeof cell === "number" ? formatNumber(cell) : escapeUnsafe(cell ?? "-");
  const rows = items.map((_, row) => shown.map(({ cells }) => formatCell(cells[row])));
  const leftAligned = shown.flatMap(({ cells }, column) =>
    cells.some((cell) => typeof cell === "number") ? [] : column,
  );
  return formatTable([shown.map(({ title }) => title), ...rows], 0, leftAligned).split("\n");
}
