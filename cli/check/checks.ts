/** The table of checks. Warnings and notes are printed in the order of its rows. */

import { analyticsCheck } from "./config-warnings/analytics.ts";
import { betterAuthCheck } from "./config-warnings/better-auth.ts";
import { cacheCheck } from "./config-warnings/cache.ts";
import { corsCheck } from "./config-warnings/cors.ts";
import { environmentCheck } from "./config-warnings/environments.ts";
import { hiddenDashboardCheck, hiddenRouteCheck } from "./config-warnings/fallback-page.ts";
import { deployCheck, freePlanCheck, webhookCheck } from "./config-warnings/notes.ts";
import { otherConfigCheck } from "./config-warnings/other-configs.ts";
import { pluginCheck, usagePluginCheck } from "./config-warnings/plugins.ts";
import { previewCheck } from "./config-warnings/previews.ts";
import { proxyCheck } from "./config-warnings/proxies.ts";
import { buildGuardCheck, relatedWorkerCheck } from "./config-warnings/related-workers.ts";
import { serviceCheck, serviceClientCheck } from "./config-warnings/service-binding.ts";
import { sharedMetricsCheck } from "./config-warnings/shared-metrics.ts";
import { allowOptionCheck, allowVariableCheck } from "./config-warnings/site-allow-list.ts";
import { subrequestCheck } from "./config-warnings/subrequests.ts";
import {
  assetsOnlyCheck,
  codeCheck,
  customDomainCheck,
  missingRulesCheck,
  oldWranglerCheck,
  rpcCheck,
  unrunnableCheck,
} from "./config-warnings/unlimited.ts";
import type { Check, RuleCheck } from "./context/check-types.ts";
import type { Warning } from "./context/findings.ts";
import type { RuleWithPlans } from "./context/rule-groups.ts";
import { forEachRule, runRuleChecks } from "./for-each-rule.ts";
import { accessListCheck } from "./rule-warnings/access-lists.ts";
import { candidateCheck } from "./rule-warnings/candidates.ts";
import { chosenKeyCheck } from "./rule-warnings/chosen-keys.ts";
import { forgedHeaderCheck } from "./rule-warnings/forged-headers.ts";
import { formatSuffixCheck } from "./rule-warnings/formats.ts";
import { ineffectiveFieldCheck } from "./rule-warnings/ineffective-fields.ts";
import { neverActsCheck } from "./rule-warnings/never-acts.ts";
import { neverMatchesCheck } from "./rule-warnings/never-matches.ts";
import { overLimitCheck } from "./rule-warnings/over-limit.ts";
import { overspendingCheck } from "./rule-warnings/overspending.ts";
import { signalCheck } from "./rule-warnings/request-signal.ts";
import { routeCheck } from "./rule-warnings/routes.ts";
import { idEffectCheck, unusedIdCheck } from "./rule-warnings/rule-ids.ts";
import { ruleEffectCheck } from "./rule-warnings/rule-notes.ts";
import { answeredByFilesCheck, staticAssetCheck } from "./rule-warnings/static-assets.ts";
import { tagCheck } from "./rule-warnings/tags.ts";
import { thresholdCheck } from "./rule-warnings/thresholds.ts";
import { usageCheck } from "./rule-warnings/usage.ts";
import { zeroLimitCheck } from "./rule-warnings/zero-limit.ts";

/** These run once for each rule. */
const RULE_CHECKS: readonly RuleCheck<string>[] = [
  answeredByFilesCheck,
  zeroLimitCheck,
  thresholdCheck,
  neverActsCheck,
  candidateCheck,
  forgedHeaderCheck,
  chosenKeyCheck,
  accessListCheck,
  tagCheck,
  overLimitCheck,
  overspendingCheck,
  neverMatchesCheck,
  ineffectiveFieldCheck,
];

export const CHECKS: readonly Check<string>[] = [
  // Notes about the deployments
  deployCheck,
  environmentCheck,
  staticAssetCheck,
  webhookCheck,
  idEffectCheck,

  // The rules
  usageCheck,
  forEachRule(RULE_CHECKS, [signalCheck], [routeCheck], [usagePluginCheck]),

  // The Worker's configuration and code
  missingRulesCheck,
  rpcCheck,
  assetsOnlyCheck,
  pluginCheck,
  unrunnableCheck,
  oldWranglerCheck,
  hiddenRouteCheck,
  betterAuthCheck,
  relatedWorkerCheck,
  analyticsCheck,
  sharedMetricsCheck,
  previewCheck,
  proxyCheck,
  corsCheck,
  allowVariableCheck,
  subrequestCheck,
  customDomainCheck,
  cacheCheck,
  allowOptionCheck,
  unusedIdCheck,
  codeCheck,
  hiddenDashboardCheck,

  // Notes about the rules
  ruleEffectCheck,
  freePlanCheck,
  formatSuffixCheck,

  // The project's other files
  otherConfigCheck,
  serviceCheck,
  buildGuardCheck,
  serviceClientCheck,
];

/** Checks rules that belong to no project. The paths of the warnings start with the rule's index. */
export const findRuleWarnings = (all: readonly RuleWithPlans[]): readonly Warning<string>[] =>
  runRuleChecks(RULE_CHECKS, { all });
