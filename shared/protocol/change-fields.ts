/** How messages and rows have a change of a rule (`change.ts`). */
import * as v from "valibot";
import { count, hex, length, positive, time } from "./fields.ts";

export const termsSchema = v.object({
  id: positive,
  until: time,
  limit: v.optional(count),
  blockForMs: v.optional(length),
});

export const changeSchema = v.object({
  ...termsSchema.entries,
  ruleVersion: hex(16),
  keptUntil: time,
  mode: v.optional(v.picklist(["shadow", "off"])),
});
