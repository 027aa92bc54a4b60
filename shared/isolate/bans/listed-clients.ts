/** The hub's list of the clients that have a ban or an override (`coordinator/hub/bans/list-store.ts`). They get no local allowance. */
import { getListTag, LIST_TAGS_MAX } from "../../protocol/manual-state.ts";
import type { FeedFrame } from "../../protocol/messages.ts";
import { TagTable } from "../../protocol/tag-table.ts";
import type { ClientTable } from "../clients/client-table.ts";

/** Equals `getListTag` of a hash that starts with this tag. */
export const toListTag = ({ hi, lo }: { readonly hi: number; readonly lo: number }): number =>
  (hi >>> 0) * 2 ** 20 + (lo >>> 12);

/** Equals `getListTag` of the hash of the client in this slot. */
export function getListTagAt(table: ClientTable, slot: number): number {
  return toListTag(table.getTag(slot));
}

export class ListedClients {
  table: TagTable = new TagTable();
  /** The tags that were added or removed since the hub sent its table. */
  readonly changed: Set<number> = new Set();
  /** The hub's id for its table. The hub sends all tags to an isolate that connects with another id. */
  id = "";
  /** True from the attempt to connect to the hub until its first frame. During that time the list may lack clients. */
  isOutdated = false;

  get isEmpty(): boolean {
    return this.table.size === 0 && this.changed.size === 0;
  }

  /** True if a client that is not on the list may still have a ban or an override. */
  get isIncomplete(): boolean {
    return this.isOutdated || this.table.size >= LIST_TAGS_MAX;
  }

  /** True if the client with this hash is listed. */
  has(key: string): boolean {
    return this.hasTag(getListTag(key));
  }

  /** True if the client in this table slot is listed. */
  hasAt(table: ClientTable, slot: number): boolean {
    return !this.isEmpty && this.hasTag(getListTagAt(table, slot));
  }

  hasTag(tag: number): boolean {
    return this.table.has(tag) !== this.changed.has(tag);
  }

  /** Records whether the client with this hash has a manual ban or override. */
  set(key: string, isListed: boolean): void {
    const tag = getListTag(key);
    if (this.hasTag(tag) === isListed) {
      return;
    }
    if (!this.changed.delete(tag)) {
      this.changed.add(tag);
    }
    this.id = "changed";
  }

  onFrame(listed: FeedFrame["listed"]): void {
    this.isOutdated = false;
    if (listed === undefined) {
      return;
    }
    this.id = listed.id;
    this.table = new TagTable(listed.table);
    this.changed.clear();
  }
}

/** Returns all tags, for inspection. */
export function listTags({ table, changed }: ListedClients): readonly number[] {
  const received = Array.from({ length: table.size }, (_, index) => table.get(index));
  return [...received, ...changed].filter((tag) => table.has(tag) !== changed.has(tag));
}
