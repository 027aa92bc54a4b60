/** `onecount init LOG`: builds a plan that uses the rules proposed from access logs. */
import { analyzeCode } from "../check/bundled.ts";
import { getRuleLists } from "../check/check.ts";
import { readSource } from "../check/source.ts";
import { readScopes } from "../check/worker-config.ts";
import type { FieldOptions } from "../logs/field-options.ts";
import {
  DEFAULT_DESTINATION,
  findRulesDestination,
  formatRulesSnippet,
  type RulesDestination,
} from "../propose/destination.ts";
import { formatProposalReasons } from "../propose/format.ts";
import { proposeFromLogs } from "../propose/logs.ts";
import type { RuleTable } from "../replay/rule-table.ts";
import { getTrustedProxies } from "../replay/rules.ts";
import { fail } from "../terminal/run.ts";
import { readTextIfExists } from "./files.ts";
import type { InitPlan } from "./project.ts";
import { needsProxyWorker } from "./proxy-worker.ts";

/**
 * Builds the plan, and prints the reasons for the proposed rules.
 * @param file the project's configuration file, if it has one
 */
export async function planFromLogs(
  logs: readonly string[],
  fieldOptions: FieldOptions,
  file: string | undefined,
  planWith: (proposed?: readonly RuleTable[]) => InitPlan,
): Promise<InitPlan> {
  // Plan once up front. This rejects an unsupported project before a long log is read, and locates the proxy
  // Worker of a project whose main module is generated.
  const { rulesIn } = planWith();
  const projectSource = file === undefined ? undefined : readSource(file);
  const needsProxy = projectSource !== undefined && needsProxyWorker(projectSource);
  const source = !needsProxy
    ? projectSource
    : readTextIfExists(rulesIn) === undefined
      ? undefined
      : readSource(rulesIn);
  const [list] = source === undefined ? [] : getRuleLists(source, { code: analyzeCode(source) });
  const target: RulesDestination =
    source === undefined ? DEFAULT_DESTINATION : findRulesDestination(source, list);
  const vars = source && readScopes(source.config)[0]?.vars;
  const proposal = await proposeFromLogs(logs, { ...fieldOptions, proxies: getTrustedProxies(vars) }, target);
  const rules = proposal.rules.map(({ rule }) => rule);
  if (rules.length === 0) fail("the logs have no request that a rule of this Worker would see");
  console.log(`${formatProposalReasons(proposal)}\n`);
  const plan = planWith(rules);
  const existingRules = (list?.tables ?? []) as readonly RuleTable[];
  const missing = rules.filter(({ name }) => !existingRules.some((rule) => rule?.name === name));
  const ownRules = existingRules.filter(
    (rule) => !rules.some((proposed) => JSON.stringify(proposed) === JSON.stringify(rule)),
  );
  const needsManualEdit =
    source !== undefined && (needsProxy || rulesIn !== source.file || typeof vars?.RULES === "string");
  const isInCode = rulesIn === "its code" && target.file === source?.file;
  const manualStep = {
    file: isInCode ? "the Worker's code" : target.file,
    problem: "this command does not add to the rules there",
    lines: `${formatRulesSnippet(isInCode ? { ...target, format: "json", at: ["rules"] } : target, missing)}\n`,
  };
  const names = ownRules.map((rule) => rule?.name).join(", ");
  return {
    ...plan,
    byHand: [...plan.byHand, ...(needsManualEdit && missing.length > 0 ? [manualStep] : [])],
    notes: [
      ...plan.notes,
      ...(ownRules.length === 0
        ? []
        : [`your own rules stay (${names}): onecount replay tells whom they deny`]),
    ],
    // Proposed limits are not meant to be triggered manually.
    sample: undefined,
  };
}
