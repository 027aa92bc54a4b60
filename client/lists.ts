/** Reads and imports the lists of manual bans and overrides. */

import type {
  BlockPage,
  ExportedList,
  ImportRequest,
  ImportResult,
  ListName,
  ListOptions,
  OverridePage,
} from "../shared/protocol/list-entries.ts";
import { NETWORK_BANS_MAX } from "../shared/protocol/network-bans.ts";
import { createFailure } from "./http.ts";
import type { Failed } from "./outcome.ts";

/** Selects a page of a list. */
export interface ListRequest extends ListOptions {
  /** Lists the entries that no longer apply, because their rule was removed or has another key, or their secret is gone. Also lists those that still need KEY_SECRET_PREVIOUS. */
  readonly inactive?: boolean | undefined;
}

export type Blocks = ({ readonly kind: "blocks" } & BlockPage) | Failed;
export type Overrides = ({ readonly kind: "overrides" } & OverridePage) | Failed;
export type Imported = ({ readonly kind: "imported" } & ImportResult) | Failed;

type Reply = { readonly kind: "response"; readonly json: unknown } | Failed;

/** The API accepts 100 entries and 256 KB in one call. */
const BATCH_ENTRIES_MAX = 100;
const BATCH_BYTES_MAX = 250_000;
/** A balance takes seven or more calls to Durable Objects, of the 1,000 that the Free plan allows a request. */
const BATCH_BALANCES_MAX = 50;

export function buildListPath(list: ExportedList, { rule, cursor, limit, inactive }: ListRequest): string {
  const fields = Object.entries({ rule, cursor, limit, inactive }).filter(([, value]) => value != null);
  return `/v1/${list}?${new URLSearchParams(fields.map(([name, value]): [string, string] => [name, String(value)]))}`;
}

export function parsePage<Page>(list: ListName, reply: Reply): Page | Failed {
  if (reply.kind === "failed") {
    return reply;
  }
  const { [list]: entries, cursor }: Record<string, unknown> = Object(reply.json);
  return Array.isArray(entries) && (cursor === null || typeof cursor === "string")
    ? ({ kind: list, [list]: entries, cursor } as Page)
    : createFailure("server", `the response has no list of ${list}`);
}

/** Splits a list into batches. Each batch comes with the position of its first entry. */
export function* splitIntoBatches(
  entries: readonly unknown[],
  entriesMax: number,
): Generator<readonly [start: number, batch: readonly unknown[]]> {
  const encoder = new TextEncoder();
  let [start, bytes] = [0, 0];
  for (const [index, entry] of entries.entries()) {
    const size = encoder.encode(JSON.stringify(entry)).length + 1;
    if (index > start && (index - start === entriesMax || bytes + size > BATCH_BYTES_MAX)) {
      yield [start, entries.slice(start, index)];
      [start, bytes] = [index, 0];
    }
    bytes += size;
  }
  if (start < entries.length) {
    yield [start, entries.slice(start)];
  }
}

/**
 * Imports any number of entries, one batch after the other. It stops at the first call that fails as a whole,
 * and the failure then says how far it got.
 */
export async function importInBatches(
  { blocks = [], overrides = [], credits = [], who, confirm, undo }: ImportRequest,
  send: (body: object) => Promise<Reply>,
  onProgress?: (done: number) => void,
): Promise<Imported> {
  const refusal = undo ? undefined : await checkNetworks(blocks, (body) => send({ ...body, confirm }));
  if (refusal !== undefined) {
    return refusal;
  }
  let done = 0;
  let total: ImportResult = { imported: 0, expired: 0, failed: [] };
  for (const [list, entries] of Object.entries({ blocks, overrides, credits })) {
    for (const [start, batch] of splitIntoBatches(
      entries,
      list === "credits" ? BATCH_BALANCES_MAX : BATCH_ENTRIES_MAX,
    )) {
      const result = parseImportResult(await send({ [list]: batch, who, confirm, undo }));
      if (result.kind === "failed") {
        const progress = `The import stopped at ${list}[${start}], after ${total.imported} entries. It is safe to repeat`;
        // A repeat would skip these balances without a warning.
        const restored = (total.warnings ?? []).flatMap(({ code, index }) =>
          code === "restored" ? index : [],
        );
        const warning =
          restored.length > 0
            ? `. These entries of credits were restored from the file, and may include spent credits: ${restored.join(", ")}`
            : "";
        return { ...result, message: `${result.message}. ${progress}${warning}` };
      }
      total = addBatch(total, result, start);
      done += batch.length;
      onProgress?.(done);
    }
  }
  return { kind: "imported", ...total };
}

/** Returns a failure if the networks of all batches together do not fit. The Worker checks a single batch itself. */
async function checkNetworks(
  blocks: readonly unknown[],
  send: (body: object) => Promise<Reply>,
): Promise<Failed | undefined> {
  if (blocks.length <= BATCH_ENTRIES_MAX) {
    return undefined;
  }
  const ranges = blocks.filter((entry) => {
    const { rule, key, network } = Object(entry);
    // Every site-wide ban counts as a network.
    return rule === "*" || /\/\d+$/.test(key ?? network);
  });
  const added = new Set<string>();
  let free = Number.POSITIVE_INFINITY;
  for (const [, batch] of splitIntoBatches(ranges, BATCH_ENTRIES_MAX)) {
    const reply = await send({ blocks: batch, checkOnly: true });
    // A bad request fails again in the import, whose failure says how far it got.
    if (reply.kind === "failed") {
      return reply.reason === "bad-request" ? undefined : reply;
    }
    const { networks }: Partial<ImportResult> = Object(reply.json);
    if (!Array.isArray(networks?.added)) {
      return createFailure("server", "the response has no result of the check");
    }
    for (const hash of networks.added) {
      added.add(hash);
    }
    free = Math.min(free, networks.free);
  }
  if (added.size <= free) {
    return undefined;
  }
  // Lifting bans helps only if the list would then fit.
  const advice = `Remove ${added.size - free} from the list, or merge them into wider networks${added.size <= NETWORK_BANS_MAX ? ", or lift as many bans" : ""}`;
  return createFailure(
    "bad-request",
    `nothing was imported: the list has ${added.size} new networks, but only ${free} more can be banned. ${advice}`,
  );
}

/** @param start the position of the batch's first entry in its list */
function addBatch(total: ImportResult, batch: ImportResult, start: number): ImportResult {
  const join = <Item extends { readonly index: number }>(
    earlier: readonly Item[] = [],
    added: readonly Item[] = [],
  ): Item[] => [...earlier, ...added.map((item) => ({ ...item, index: start + item.index }))];
  return {
    ...total,
    imported: total.imported + batch.imported,
    expired: total.expired + batch.expired,
    failed: join(total.failed, batch.failed),
    ...(batch.notFound !== undefined && { notFound: (total.notFound ?? 0) + batch.notFound }),
    ...(batch.notes && { notes: [...new Set([...(total.notes ?? []), ...batch.notes])] }),
    ...(batch.skipped && { skipped: join(total.skipped, batch.skipped) }),
    ...(batch.warnings && { warnings: join(total.warnings, batch.warnings) }),
  };
}

function parseImportResult(reply: Reply): Imported {
  if (reply.kind === "failed") {
    return reply;
  }
  const { imported, expired, failed, skipped, warnings, notFound, notes }: Record<string, unknown> = Object(
    reply.json,
  );
  return typeof imported === "number" && typeof expired === "number" && Array.isArray(failed)
    ? {
        kind: "imported",
        imported,
        expired,
        failed,
        ...(Array.isArray(skipped) && { skipped }),
        ...(Array.isArray(warnings) && { warnings }),
        ...(typeof notFound === "number" && { notFound }),
        ...(Array.isArray(notes) && { notes }),
      }
    : createFailure("server", "the response has no result of the import");
}
