/** Finds the counters that an imported entry names. */

import type * as v from "valibot";
import { quote } from "../../../shared/quote.ts";
import { BadRequest } from "../../../worker/engine/errors.ts";
import { type NamedKey, parseKeyHash } from "../../../worker/engine/owners/named-key.ts";
import type { RuleHandle } from "../../../worker/engine/rule-handle.ts";
import {
  describeAllowedClient,
  findAllowList,
} from "../../../worker/operations/commands/ineffective-commands.ts";
import { Counter, lookUp } from "../../../worker/operations/counter.ts";
import { createKeyError } from "../../../worker/operations/keys/candidates.ts";
import type { Importer } from "./import-jobs.ts";
import type { blockEntrySchema } from "./list-schemas.ts";
import { isEarlierHashId } from "./previous-hashes.ts";

export type Entry = v.InferOutput<typeof blockEntrySchema> & { readonly limit?: number | "unlimited" };

/**
 * Returns the counters that an entry applies to, and its key under each. An entry from this deployment names
 * one counter in `hashId`. Any other entry applies to all counters of its rule, like a ban from
 * `POST /v1/block`. An entry without a key can only be stored under its own hash. If that belongs to an earlier
 * secret, the entry waits there for its client.
 */
export function findTargets(
  { rules }: Importer,
  entry: Omit<Entry, "until">,
  ignoresAllowList = false,
): readonly (readonly [RuleHandle, NamedKey, Counter])[] {
  const { key, hash, hashId, label } = entry;
  const counters = rules.listCounters(entry.rule);
  const named = counters.find((counter) => counter.hashId === hashId);
  if (key) {
    return (named ? [named] : counters).flatMap((counter) => {
      const alternatives = counter.listAlternatives(key, true);
      // A single command only warns about such a key. In a long list it would go unnoticed. An exported key
      // is taken as it is.
      if (!hash && alternatives.length === 0 && new Counter(counter, { key, isLookup: true }).isMisleading) {
        throw createKeyError(counter, key);
      }
      return [key, ...alternatives].map((candidate) => {
        const found = lookUp(counter, candidate);
        if (found === undefined) {
          throw createKeyError(counter, key);
        }
        if (!hash) {
          assertVisible(key);
        }
        const allowList = !hash && !ignoresAllowList && findAllowList({ rule: counter.rule, key: candidate });
        if (allowList) {
          throw new BadRequest(`key: ${describeAllowedClient(allowList)}`);
        }
        return [counter, found.named, found] as const;
      });
    });
  }
  if (!hash || !hashId) {
    throw new BadRequest('expected "key", or the "hash" and "hashId" of an exported entry');
  }

  const counter = named ?? counters.find((each) => isEarlierHashId(each, each.rule.ruleId, hashId));
  if (counter === undefined) {
    throw new BadRequest(
      `the entry has no "key", and its hash was computed with another secret or another id of the rule ${quote(entry.rule)}. Set KEY_SECRET_PREVIOUS to the secret of the exported Worker, or fill in the key`,
    );
  }
  const shown = label ? counter.limiter.keyLabels.formatLabel(label, counter.rule) : undefined;
  const client = new Counter(counter, { key: hash, byHash: true });
  return [[counter, { ...parseKeyHash(hash), label: shown, change: counter.change }, client]];
}

/** Text that was copied from a web page or a spreadsheet often has these characters. */
const INVISIBLE = /[\u00a0\u00ad\u2000-\u200b\u200e\u200f\u2028-\u202f\u205f-\u2069\ufeff]/;

/** A key with an invisible character looks right in every list, but belongs to no client. */
function assertVisible(key: string): void {
  const code = INVISIBLE.exec(key)?.[0].charCodeAt(0).toString(16).toUpperCase().padStart(4, "0");
  if (code !== undefined) {
    throw new BadRequest(
      `key: ${quote(key)} has ${code === "00A0" ? "a no-break space" : "an invisible character"} (U+${code}). Remove it, or use block or override if the client's key really has it`,
    );
  }
}
