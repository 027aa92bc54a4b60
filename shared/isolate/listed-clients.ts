/** The hub's list of the clients that have a ban or an override (`coordinator/list-store.ts`). They get no local allowance. */
import { getListTag, LIST_TAGS_MAX } from "../protocol/manual-state.ts";
import type { FeedFrame } from "../protocol/messages.ts";
import type { ClientTable } from "./client-table.ts";

/** Equals `getListTag` of the hash of the client in this slot. */
export function getListTagAt(table: ClientTable, slot: number): number {
  const { hi, lo } = table.getTag(slot);
  return (hi >>> 0) * 2 ** 20 + (lo >>> 12);
}

export class ListedClients {
  tags: Set<number> = new Set();
  /** The hub's id for `tags`. The hub sends all tags to an isolate that connects with another id. */
  id = "";
  /** True from the attempt to connect to the hub until its first frame. During that time the list may lack clients. */
  isOutdated = false;

  /** True if a client that is not on the list may still have a ban or an override. */
  get isIncomplete(): boolean {
    return this.isOutdated || this.tags.size >= LIST_TAGS_MAX;
  }

  /** True if the client with this hash is listed. */
  has(key: string): boolean {
    return this.tags.has(getListTag(key));
  }

  /** True if the client in this table slot is listed. */
  hasAt(table: ClientTable, slot: number): boolean {
    return this.tags.size > 0 && this.tags.has(getListTagAt(table, slot));
  }

  /** Records whether the client with this hash has a manual ban or override. */
  set(key: string, isListed: boolean): void {
    const { tags } = this;
    const { size } = tags;
    if (isListed) tags.add(getListTag(key));
    else if (size > 0) tags.delete(getListTag(key));
    if (tags.size !== size) this.id = "changed";
  }

  onFrame(listed: FeedFrame["listed"]): void {
    this.isOutdated = false;
    if (listed !== undefined) [this.id, this.tags] = [listed.id, new Set(listed.tags)];
  }
}
