/** For `check --url`. Hubs also count the balances that were emptied in the last 90 days, which the lists leave out. */
import * as v from "valibot";
import { buildListPath } from "../../client/lists.ts";
import { PAGE_SIZE_MAX } from "../../shared/protocol/list-entries.ts";
import type { WaitingEntries } from "../../shared/rules/ids/counter-identity.ts";
import { callApi, parseResponse } from "../remote/connection.ts";

const entriesSchema = v.array(v.object({ hashId: v.nullable(v.string()) }));

/** Returns the items of which at least one entry is listed. */
export async function selectListed<Item extends WaitingEntries>(
  url: string,
  items: readonly Item[],
): Promise<readonly Item[]> {
  const candidates = items.filter(({ count }) => count > 0);
  const seen = new Set<string | null>();
  const isListed = ({ hashIds }: Item): boolean => hashIds.some((hashId) => seen.has(hashId));

  for (const list of ["blocks", "overrides", "credits"] as const) {
    let cursor: string | null | undefined;
    while (cursor !== null && !candidates.every(isListed)) {
      const path = buildListPath(list, { inactive: true, cursor, limit: PAGE_SIZE_MAX });
      const page = Object(await callApi({ url }, path));
      for (const { hashId } of parseResponse(entriesSchema, page[list])) {
        seen.add(hashId);
      }
      cursor = parseResponse(v.nullable(v.string()), page.cursor);
    }
  }
  return candidates.filter(isListed);
}
