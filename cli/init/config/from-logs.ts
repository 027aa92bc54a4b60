/** `onecount init LOG`: proposes rules from access logs. */

import type { RawRule } from "../../../shared/rules/parsing/rule-table.ts";
import { readSiteAllowList } from "../../check/config-warnings/site-allow-list.ts";
import { readRuleSets } from "../../check/context/rule-sets.ts";
import { readConfigFile } from "../../config/config-file.ts";
import { isFile } from "../../config/manifest.ts";
import { readScopes } from "../../config/worker-config.ts";
import { analyzeCode } from "../../source/analysis.ts";
import type { FieldOptions } from "../../traffic/logs/fields/field-options.ts";
import { DEFAULT_DESTINATION, findRulesDestination } from "../../traffic/propose/destination.ts";
import { formatProposalReasons } from "../../traffic/propose/format.ts";
import { proposeFromLogs } from "../../traffic/propose/logs.ts";
import { SAMPLED, SAMPLED_ADVICE } from "../../traffic/propose/proposal.ts";
import { getTrustedProxies } from "../../traffic/replay/rules.ts";
import { refuse } from "../refusal.ts";

/**
 * Returns the proposed rules, and prints the reasons for them.
 * @param file the configuration of the Worker that runs the limiter, which may not exist yet
 */
export async function proposeRules(
  logs: readonly string[],
  fieldOptions: FieldOptions,
  file: string | undefined,
): Promise<readonly RawRule[]> {
  const source = file !== undefined && isFile(file) ? readConfigFile(file) : undefined;
  const code = source && analyzeCode(source);
  const [ruleSet] = source === undefined ? [] : readRuleSets(source, { code }).parts;
  const target = source === undefined ? DEFAULT_DESTINATION : findRulesDestination(source, ruleSet);
  const vars = source && readScopes(source.config)[0]?.vars;
  const proposal = await proposeFromLogs(
    logs,
    { ...fieldOptions, proxies: getTrustedProxies(vars) },
    target,
    readSiteAllowList(vars ?? {}, code?.sourceRules?.limiters),
  );
  if (proposal.isSampled) {
    refuse(SAMPLED, SAMPLED_ADVICE);
  }

  const rules = proposal.rules.map(({ rule }) => rule);
  if (rules.length === 0) {
    refuse(
      "the logs have no request that would reach this Worker",
      "Use logs of the paths that the Worker handles, or name one with --path.",
    );
  }
  console.log(`${formatProposalReasons(proposal)}\n`);
  return rules;
}
