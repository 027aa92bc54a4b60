/**
 * The values that API calls accept. They are separate from request-schemas.ts, because a bundler cannot drop the
 * unused schemas of a module that the core imports.
 */

import { SLOT_HOLD_MAX, SLOT_WAIT_MAX } from "../../shared/protocol/commands.ts";
import { LIMIT_MAX } from "../../shared/rules/parsing/rule-schema.ts";

/** The maximum key length. A key must fit in a URL path of the HTTP API. */
export const KEY_TEXT_MAX = 1_024;
/** The maximum number of requests in a batch. Each may have to wait for its owner. */
export const BATCH_REQUESTS_MAX = 100;
/** The maximum duration of a block that is not permanent: 30 days, the same as for a rule's `block_for`. */
export const BLOCK_SECONDS_MAX: number = 30 * 86_400;
/** The maximum duration of an override that is not permanent: 90 days. */
export const OVERRIDE_SECONDS_MAX: number = 90 * 86_400;
/** The maximum duration of a reservation (one hour), and the maximum wait for one (15 minutes). */
export const HOLD_MS_MAX: number = SLOT_HOLD_MAX;
export const WAIT_MS_MAX: number = SLOT_WAIT_MAX;
export const COUNT_MAX: number = LIMIT_MAX;
/** The maximum length of an operator's name. */
export const WHO_MAX = 64;

export type AdjustmentType = "top-up" | "set-count" | "refund";

export const isTopUpAmount = (amount: number, carryOver: boolean): boolean =>
  Number.isInteger(amount) && Math.abs(amount) <= LIMIT_MAX && (carryOver ? amount !== 0 : amount > 0);

export const describeTopUpAmounts = (carryOver: boolean): string =>
  `an integer from 1 to ${LIMIT_MAX}${carryOver ? ", or a negative one to take credits back" : ""}`;
