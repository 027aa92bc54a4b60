/** `onecount init LOG`: the plan with the rules that are proposed for a site's logs. */
import { readCode } from "../check/bundled.ts";
import { ruleLists } from "../check/check.ts";
import { readSource } from "../check/source.ts";
import { scopesIn } from "../check/worker-config.ts";
import { fail } from "../cli/cli.ts";
import type { FieldWish } from "../logs/wish.ts";
import { type Home, homeOf, NEW_HOME, textFor } from "../propose/home.ts";
import { proposalFor } from "../propose/logs.ts";
import { reasonsText } from "../propose/words.ts";
import { type Table, trustedBy } from "../replay/rules.ts";
import { textOf } from "./files.ts";
import { isBuilt } from "./front.ts";
import type { Plan } from "./project.ts";

/**
 * Prints the reasons for the rules.
 * @param file the project's configuration, if it has one
 */
export async function planFromLogs(
  logs: readonly string[],
  wish: FieldWish,
  file: string | undefined,
  planWith: (proposed?: readonly Table[]) => Plan,
): Promise<Plan> {
  // Refuses a project that cannot have a limiter before a long log is read, and finds the Worker in front of a built one.
  const { rulesIn } = planWith();
  const own = file === undefined ? undefined : readSource(file);
  const isFront = own !== undefined && isBuilt(own);
  const source = !isFront ? own : textOf(rulesIn) === undefined ? undefined : readSource(rulesIn);
  const [list] = source === undefined ? [] : ruleLists(source, { code: readCode(source) });
  const home: Home = source === undefined ? NEW_HOME : homeOf(source, list);
  const vars = source && scopesIn(source.config)[0]?.vars;
  const proposal = await proposalFor(logs, { ...wish, proxies: trustedBy(vars) }, home);
  const rules = proposal.rules.map(({ rule }) => rule);
  if (rules.length === 0) fail("the logs have no request that a rule of this Worker would see");
  console.log(`${reasonsText(proposal)}\n`);
  const plan = planWith(rules);
  const known = (list?.tables ?? []) as readonly Table[];
  const missing = rules.filter(({ name }) => !known.some((rule) => rule?.name === name));
  const kept = known.filter((rule) => !rules.some((one) => JSON.stringify(one) === JSON.stringify(rule)));
  const isClosed =
    source !== undefined && (isFront || rulesIn !== source.file || typeof vars?.RULES === "string");
  const isInCode = rulesIn === "its code" && home.file === source?.file;
  const byHand = {
    file: isInCode ? "the Worker's code" : home.file,
    problem: "this command does not add to the rules there",
    lines: `${textFor(isInCode ? { ...home, format: "json", at: ["rules"] } : home, missing)}\n`,
  };
  const names = kept.map((rule) => rule?.name).join(", ");
  return {
    ...plan,
    byHand: [...plan.byHand, ...(isClosed && missing.length > 0 ? [byHand] : [])],
    notes: [
      ...plan.notes,
      ...(kept.length === 0 ? [] : [`your own rules stay (${names}): onecount replay tells whom they deny`]),
    ],
    // Proposed limits are not made for trying out by hand.
    sample: undefined,
  };
}
