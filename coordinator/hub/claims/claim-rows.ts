/**
 * Stores a hub's claims in one row, because a flood can add thousands. The row maps key hashes to end times. Each rule's
 * keys follow a heading whose value is the negated end of its shedding. A heading consists of the rule's version, a space
 * and the rule's name. Keys before the first heading have `UNKNOWN_RULE`.
 */
import { type ClaimSet, UNKNOWN_RULE } from "../../../shared/claim-set.ts";
import { type EpochMs, epochMs, NEVER } from "../../../shared/time.ts";
import type { Kv } from "../../kv.ts";

export const CLAIMS_ROW = "claims";

/** A claim under `UNKNOWN_RULE` may have only this many hex digits of its key, which make up the tag. */
export const TAG_DIGITS = 13;

export class ClaimRows {
  /** By rule version. */
  readonly ruleNames: Map<string, string> = new Map();
  readonly #kv: Kv;

  constructor(kv: Kv) {
    this.#kv = kv;
  }

  /** Also reads the claims that have ended, so that the next cleanup finds them. */
  read(claims: ClaimSet<string>): void {
    let ruleVersion = UNKNOWN_RULE;
    for (const [name, end] of (this.#kv.get(CLAIMS_ROW) as Map<string, EpochMs> | undefined) ?? []) {
      if (end > 0) {
        claims.set(ruleVersion, name, end, NEVER);
      } else {
        ruleVersion = name.replace(/ .*/s, "");
        if (name !== ruleVersion) {
          this.ruleNames.set(ruleVersion, name.slice(ruleVersion.length + 1));
        }
        claims.shed(ruleVersion, epochMs(-end));
      }
    }
  }

  write({ rules }: ClaimSet<string>): void {
    const row = new Map<string, number>();
    for (const [ruleVersion, { ends, shedsUntil }] of rules) {
      const name = this.ruleNames.get(ruleVersion);
      row.set(name === undefined ? ruleVersion : `${ruleVersion} ${name}`, -shedsUntil);
      for (const [key, end] of ends) {
        row.set(key, end);
      }
    }

    if (row.size === 0) {
      this.#kv.delete(CLAIMS_ROW);
    } else {
      this.#kv.put(CLAIMS_ROW, row);
    }
  }
}
