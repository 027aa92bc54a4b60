import { KeyHasher } from "../../shared/keys/key.ts";
import type { Rule } from "../../shared/rules/rule.ts";

/** Hashes by the rule's name, not by its version, so that clients keep their usage if the rule changes. */
export const createUsageHasher = (secret: Uint32Array, { name }: Pick<Rule, "name">): KeyHasher =>
  new KeyHasher(secret, `usage.${name}`);
