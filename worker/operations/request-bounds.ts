/**
 * The values that API calls accept. They are separate from request-schemas.ts, because a bundler cannot drop the
 * unused schemas of a module that the core imports.
 */

import { SLOT_WAIT_MAX } from "../../shared/protocol/commands.ts";
import { SLOT_HOLD_MAX } from "../../shared/rules/bounds/lease-limits.ts";
import { LIMIT_MAX } from "../../shared/rules/parsing/rule-schema.ts";

/** The maximum key length. A key must fit in a URL path of the HTTP API. */
export const KEY_TEXT_MAX = 1_024;
/** The maximum number of requests in a batch. Each may have to wait for its owner. */
export const BATCH_REQUESTS_MAX = 100;
/** The longest ban as a bare number of seconds: 30 days. A larger number may be milliseconds by mistake. */
export const BLOCK_SECONDS_MAX: number = 30 * 86_400;
/** The same for an override: 90 days. */
export const OVERRIDE_SECONDS_MAX: number = 90 * 86_400;
/** Ends an error message about such a number. */
export const OTHER_DURATIONS = ', a duration with a unit up to "3653d", or "forever"';
/** The maximum duration of a reservation (one hour), and the maximum wait for one (15 minutes). */
export const HOLD_MS_MAX: number = SLOT_HOLD_MAX;
export const WAIT_MS_MAX: number = SLOT_WAIT_MAX;
export const COUNT_MAX: number = LIMIT_MAX;
/** The maximum length of an operator's name. */
export const WHO_MAX = 64;

/** Adds a unit to a number of seconds that the API would not accept without one. */
export const encodeSeconds = <Other>(
  seconds: number | Other,
  max: number = BLOCK_SECONDS_MAX,
): number | string | Other => (typeof seconds === "number" && seconds > max ? `${seconds}s` : seconds);

export type AdjustmentType = "top-up" | "set-count" | "refund";

export const isTopUpAmount = (amount: number, carryOver: boolean): boolean =>
  Number.isInteger(amount) && Math.abs(amount) <= LIMIT_MAX && (carryOver ? amount !== 0 : amount > 0);

export const describeTopUpAmounts = (carryOver: boolean): string =>
  `an integer from 1 to ${LIMIT_MAX}${carryOver ? ", or a negative one to take credits back" : ""}`;
