/** Validates the anchor of a call. */
import { EXPECTED_ANCHOR, parseAnchor } from "../../shared/anchor.ts";
import type { ClientCalendar } from "../../shared/calendar.ts";
import { quote } from "../../shared/quote.ts";
import type { Rule } from "../../shared/rules/rule.ts";
import { BadRequest } from "./errors.ts";

/** Returns the calendar of a client with this anchor, or `undefined` without an anchor. Throws `BadRequest` for an invalid one. */
export function resolveAnchor({ name, calendar }: Rule, anchor: unknown): ClientCalendar | undefined {
  if (anchor === undefined || anchor === null) return undefined;
  const anchored = calendar && parseAnchor(anchor, calendar);
  if (anchored !== undefined) return anchored;
  const expected = calendar
    ? EXPECTED_ANCHOR
    : `no value, because the rule ${quote(name)} has no calendar window such as "month"`;
  throw new BadRequest(`anchor: expected ${expected}, got ${quote(anchor)}`);
}
