/**
 * Stores a hub's claims in one row, because a flood can add thousands. The row maps key hashes to end times, as in version
 * 0.5.0, so a rollback keeps the claims. Each rule's keys follow a heading whose value is the negated end of its shedding.
 * A heading consists of the rule's version, a space and the rule's name. Version 0.5.0 takes it for a claim that has ended.
 */
import { type ClaimSet, UNKNOWN_RULE } from "../../../shared/claim-set.ts";
import { type EpochMs, epochMs, NEVER } from "../../../shared/time.ts";
import type { Kv } from "../../kv.ts";

const ROW = "claims";

/** Versions up to 0.5.0 keep automatic bans in this row, by their tags. */
const OLD_BANS_ROW = "auto-bans";

/** The hex digits of a key that its tag consists of. */
export const TAG_DIGITS = 13;

export class ClaimRows {
  /** By rule version. */
  readonly ruleNames: Map<string, string> = new Map();
  readonly #kv: Kv;
  #hasOldBans = false;

  constructor(kv: Kv) {
    this.#kv = kv;
  }

  /** Also reads the claims that have ended, so that the next cleanup finds them. */
  read(claims: ClaimSet<string>): void {
    let ruleVersion = UNKNOWN_RULE;
    for (const [name, end] of (this.#kv.get(ROW) as Map<string, EpochMs> | undefined) ?? []) {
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

    for (const [tag, end] of (this.#kv.get(OLD_BANS_ROW) as Map<number, EpochMs> | undefined) ?? []) {
      claims.set(UNKNOWN_RULE, tag.toString(16).padStart(TAG_DIGITS, "0"), end, NEVER);
      this.#hasOldBans = true;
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
      this.#kv.delete(ROW);
    } else {
      this.#kv.put(ROW, row);
    }

    if (this.#hasOldBans) {
      this.#kv.delete(OLD_BANS_ROW);
    }
    this.#hasOldBans = false;
  }
}
