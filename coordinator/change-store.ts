/** Where a hub stores the changes of rules (`shared/protocol/change.ts`): the newest of each rule, in one row. */
import type { KeptFrame } from "../shared/hub/feed.ts";
import { newest } from "../shared/protocol/change.ts";
import type { SignedChange } from "../shared/telemetry/live.ts";
import type { EpochMs } from "../shared/time.ts";
import type { Kv } from "./report-store.ts";

const ROW = "rule-changes";

export class ChangeStore {
  readonly #kv: Kv;
  #all: readonly SignedChange[];

  constructor({ kv }: { readonly kv: Kv }) {
    this.#kv = kv;
    this.#all = (kv.get(ROW) as readonly SignedChange[] | undefined) ?? [];
  }

  /** Stores changes that are newer than its own, and forgets those that nobody has to be told of any more. Returns all that it keeps: the same array as before if nothing changed. */
  take(changes: readonly SignedChange[], now: EpochMs): readonly SignedChange[] {
    const kept = newest([...this.#all, ...changes]).filter(({ keptUntil }) => keptUntil > now);
    const isKnown = ({ id, ruleVersion, keptUntil }: SignedChange): boolean =>
      this.#all.some(
        (own) => own.id === id && own.ruleVersion === ruleVersion && own.keptUntil === keptUntil,
      );
    if (kept.length === this.#all.length && kept.every(isKnown)) return this.#all;
    this.#kv.put(ROW, kept);
    this.#all = kept;
    return kept;
  }

  /** The first frames of a connection, with the changes in the very first: the news in them may be by a limit that holds no more. */
  before(frames: readonly KeptFrame[], now: EpochMs): readonly KeptFrame[] {
    const changes = this.take([], now);
    return frames.map((frame, place) => (place === 0 && changes.length > 0 ? { ...frame, changes } : frame));
  }
}
