/** An erasure under all rules may reach another customer with the same key, such as team 42 beside user 42. */
import type { Env } from "../../../platform/env.ts";
import { ALGORITHMS } from "../../../shared/algorithms/table.ts";
import type { CommandResult } from "../../../shared/protocol/command-result.ts";
import type { StoredEntry } from "../../../shared/protocol/list-entries.ts";
import { quote } from "../../../shared/quote.ts";
import type { Rule } from "../../../shared/rules/rule.ts";
import { BadRequest } from "../../../worker/engine/errors.ts";
import { READ_STATE, sendCommand } from "../../../worker/engine/owners/command.ts";
import type { ErasureTarget } from "../../../worker/operations/erasure/targets.ts";
import type { ListsApi } from "../lists/lists-api.ts";

export const canHaveCredits = ({ algorithm }: Rule): boolean => ALGORITHMS[algorithm].hasFixedWindows;

/** The lots include the credits that reservations hold. */
const hasCredits = ({ creditLots = [] }: CommandResult): boolean => creditLots.length > 0;

/** Throws `BadRequest` if the erasure would delete credits, and names the rules that hold them. */
export async function assertNoCredits(
  env: Env,
  lists: ListsApi,
  targets: readonly ErasureTarget[],
  inactive: readonly StoredEntry[],
): Promise<void> {
  const current = targets
    .filter(({ handle }) => canHaveCredits(handle.rule))
    .flatMap(({ handle: { rule }, keys }) =>
      keys.map(async (key) =>
        hasCredits(await sendCommand(env, key.rule, key, READ_STATE)) ? [rule.baseRuleName ?? rule.name] : [],
      ),
    );
  const earlier = inactive.map(async (entry) => {
    const { result } = await lists.sendToOwner(entry, { kind: "peek", forTransfer: true });
    return hasCredits(result) ? [entry.rule ?? result.rule] : [];
  });

  const rules = [...new Set((await Promise.all([...current, ...earlier])).flat())];
  if (rules.length > 0) {
    throw new BadRequest(
      `nothing was erased, because this key has paid credits under ${rules.map((rule) => quote(rule)).join(", ")}. They may belong to another customer with the same key. Pass the name of a rule to erase the key under that rule, including its credits`,
    );
  }
}
