/** Parses the argument that names several rules, each with its key. */
import { isTable } from "../../shared/table.ts";
import { isHonoRequest, isRequest } from "../http/is-request.ts";
import type { Call } from "../operations/call.ts";
import { type CallSession, checkOptions, parseCall } from "./arguments.ts";
import type { CallTarget } from "./engine.ts";
import { createArgumentError } from "./error.ts";
import { toTarget } from "./run.ts";
import type { KeyOptions, RequestOption } from "./types.ts";

export const COUNT_FIELDS: readonly string[] = ["cost", "plan", "limit", "anchor"];

/** Validates the keys of `limitAll`, `reserveAll` and `attempt`. `resolve` returns one call for each rule. */
export function parseKeys(
  keys: unknown,
  options: RequestOption,
): { readonly target: CallTarget; readonly resolve: (session: CallSession) => readonly Call[] } {
  const parts = Object.entries(isTable(keys) ? keys : {}).flatMap(([rule, value]) => {
    if (value === undefined) {
      return [];
    }
    const hasOptions = isTable(value) && !isRequest(value) && !isHonoRequest(value);
    const part = (hasOptions ? value : { key: value }) as unknown as KeyOptions;
    checkOptions(part, ["key", ...COUNT_FIELDS], "invalid-argument", rule);
    return [{ rule, ...part }];
  });

  const [first, ...others] = parts;
  if (first === undefined) {
    throw createArgumentError("keys", "an object with a key for at least one rule", keys);
  }

  const target = toTarget(
    first.rule,
    parts.flatMap(({ key }) => key),
    options,
  );
  return {
    target: { ...target, rules: [first.rule, ...others.map(({ rule }) => rule)] },
    resolve: (session) => parts.map((part) => parseCall(session, part.rule, part.key, part)),
  };
}
