/**
 * Persists rule changes (`shared/protocol/change.ts`) in a hub. One row holds the newest change of each rule.
 */
import type { HubFrame } from "../../shared/hub/feed.ts";
import { keepNewestChanges } from "../../shared/protocol/change.ts";
import type { AttributedRuleChange } from "../../shared/protocol/manual-change.ts";
import type { EpochMs } from "../../shared/time.ts";
import type { Kv } from "../kv.ts";

const ROW = "rule-changes";

export class ChangeStore {
  readonly #kv: Kv;
  #changes: readonly AttributedRuleChange[];

  constructor({ kv }: { readonly kv: Kv }) {
    this.#kv = kv;
    this.#changes = (kv.get(ROW) as readonly AttributedRuleChange[] | undefined) ?? [];
  }

  /**
   * Stores changes that are newer than the stored ones, and drops expired changes, which no longer need to be
   * distributed. Returns all stored changes. If nothing changed, the result is the same array as before.
   */
  merge(changes: readonly AttributedRuleChange[], now: EpochMs): readonly AttributedRuleChange[] {
    const merged = keepNewestChanges([...this.#changes, ...changes]).filter(
      ({ keptUntil }) => keptUntil > now,
    );
    const isKnown = ({ id, ruleVersion, keptUntil }: AttributedRuleChange): boolean =>
      this.#changes.some(
        (stored) => stored.id === id && stored.ruleVersion === ruleVersion && stored.keptUntil === keptUntil,
      );
    if (merged.length === this.#changes.length && merged.every(isKnown)) {
      return this.#changes;
    }

    if (merged.length === 0) {
      this.#kv.delete(ROW);
    } else {
      this.#kv.put(ROW, merged);
    }
    this.#changes = merged;
    return merged;
  }

  /**
   * Adds the rule changes to the first of a new connection's initial frames. The changes must arrive first,
   * because the announcements in these frames may refer to a limit that no longer applies.
   */
  attachToFirstFrame(frames: readonly HubFrame[], now: EpochMs): readonly HubFrame[] {
    const changes = this.merge([], now);
    return frames.map((frame, index) => (index === 0 && changes.length > 0 ? { ...frame, changes } : frame));
  }
}
