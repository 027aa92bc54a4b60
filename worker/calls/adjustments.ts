/** Builds and checks the commands that adjust a client's quota: top-ups, set counts and refunds with an idempotency key. */
import { ALGORITHMS } from "../../shared/algorithms/table.ts";
import { encodeText, halfSipHash64, hex64 } from "../../shared/keys/hash.ts";
import type { Adjustment } from "../../shared/protocol/commands.ts";
import { quote } from "../../shared/quote.ts";
import type { Rule } from "../../shared/rules/rule.ts";
import { BadRequest } from "./errors.ts";

/** Owners store only a hash of an idempotency key. The hash needs no secret, because it is compared within one client. */
export function hashIdempotencyKey(key: string): string {
  const hash = new Int32Array(2);
  halfSipHash64(0, 0, encodeText(key), hash);
  return hex64(hash[0] as number, hash[1] as number);
}

/** Throws `BadRequest` if the rule's algorithm cannot represent an adjustment. */
export function assertAdjustable({ name, algorithm, atOnce }: Rule, type: Adjustment["type"]): void {
  if (type === "top-up" && !ALGORITHMS[algorithm].hasFixedWindows)
    throw new BadRequest(
      `rule ${quote(name)} has no period for a top-up: use a calendar window such as "month", or the algorithm "fixed-window"`,
    );
  if (type === "set-count" && atOnce === true)
    throw new BadRequest(`rule ${quote(name)} is a concurrency limit, so it has no count to set`);
}
