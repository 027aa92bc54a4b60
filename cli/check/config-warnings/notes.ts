/** Builds one-line notes with information that is useful before a deploy. */
import { describeShortSecret, describeWeakTokens } from "../../../shared/keys/weak-secrets.ts";
import { quote } from "../../../shared/quote.ts";
import { parseTrustedProxies } from "../../../shared/request/proxies.ts";
import type { Rule } from "../../../shared/rules/rule.ts";
import { API_TOKEN_NAMES } from "../../../shared/rules/variables/variable-table.ts";
import { parseBoolean } from "../../../shared/rules/variables/variables.ts";
import { adviseSecret, type Deployment, type Scopes } from "../../config/deployments.ts";
import { FREE_PLAN } from "../../cost/prices.ts";
import type { CodeAnalysis } from "../../source/analysis.ts";
import { formatNumber } from "../../terminal/columns.ts";
import { isOnAllTraffic } from "../context/assets.ts";
import type { Check } from "../context/check-types.ts";
import { isInSecretsStore } from "../context/variable-types.ts";
import { callsItself } from "./unlimited.ts";

const getDeployNotes = ({ checked, withoutRules }: Scopes, { forwards }: CodeAnalysis): readonly string[] => [
  ...getPlainSecretNotes(checked, "KEY_SECRET"),
  ...new Set(
    checked.flatMap((scope) => [
      // A secret is not visible here, so the Worker checks its value at run time.
      ...describeShortSecret(scope.vars.KEY_SECRET, "KEY_SECRET"),
      ...[...API_TOKEN_NAMES, "WARN_SECRET"].flatMap((name) => getPlainSecretNotes(checked, name)),
      ...describeWeakTokens(scope.vars),
      ...(parseTrustedProxies(scope.vars.TRUSTED_PROXIES).proxies?.secrets.length
        ? [formatProxySecretNote(scope)]
        : []),
    ]),
  ),
  ...checked.flatMap(({ env, vars }) =>
    parseBoolean(vars.ENFORCE) === false ? [formatEnforceOffNote(env)] : [],
  ),
  ...withoutRules.flatMap(({ env, isPreview, tool }) =>
    env === undefined && !isPreview
      ? [`the top level has no RULES, so a deploy without ${tool.environmentFlag} is not rate limited`]
      : [],
  ),
  ...(forwards === undefined && checked.some(callsItself) ? [CUSTOM_DOMAIN_NOTE] : []),
];

const formatProxySecretNote = (scope: Deployment): string =>
  `TRUSTED_PROXIES contains a secret as plain text. Make the variable a secret${adviseSecret([scope], "TRUSTED_PROXIES")}`;

/**
 * These are notes rather than warnings. The destination may be set by a secret or a queue, or the user may
 * want only the header.
 */
function getWebhookNotes(rules: readonly Rule[], { checked }: Scopes): readonly string[] {
  const rule = rules.find(({ warnAt, warnRemaining }) => (warnAt ?? warnRemaining) !== undefined);
  const hooks = checked.filter((scope) => scope.vars.WARN_URL || isInSecretsStore(scope, "WARN_URL"));
  if (rule === undefined) {
    return hooks.length === 0
      ? []
      : ["nothing is sent to WARN_URL, because no rule here has warn_at or warn_remaining"];
  }
  if (hooks.length === 0) {
    const [field, effect] =
      rule.warnAt === undefined ? ["warn_remaining", "nothing"] : ["warn_at", "only the header x-near-limit"];
    return [
      `the rule ${quote(rule.name)} has ${field}, but WARN_URL is not set here. Without WARN_URL or the queue WARN_QUEUE, ${effect} reports the warning`,
    ];
  }
  const unsigned = hooks.filter(
    (scope) => scope.vars.WARN_SECRET === undefined && !isInSecretsStore(scope, "WARN_SECRET"),
  );
  return getHiddenSecretNotes(unsigned, "WARN_SECRET", "nothing is sent to WARN_URL");
}

const CUSTOM_DOMAIN_NOTE =
  "on a Custom Domain this Worker is its own origin. If it forwards requests, as onecount/worker does, bind your application as the service ORIGIN";

const formatEnforceOffNote = (env: string | undefined): string =>
  `ENFORCE is off${env === undefined ? "" : ` in the environment ${quote(env)}`}, so requests are counted but never rejected`;

function getHiddenSecretNotes(scopes: readonly Deployment[], name: string, harm: string): readonly string[] {
  const text = `${name} is a secret, so it cannot be checked here. Make sure that it is set. Without it, ${harm}`;
  return scopes.length === 0 ? [] : [text + adviseSecret(scopes, name)];
}

function getPlainSecretNotes(scopes: readonly Deployment[], name: string): readonly string[] {
  const plain = scopes.filter(({ vars }) => vars[name] !== undefined);
  return plain.length === 0
    ? []
    : [
        `${name} is in the file as plain text. Make it a secret with the same value${adviseSecret(plain, name)}`,
      ];
}

/**
 * With a threshold of 1, every request calls a Durable Object, even for a client with little traffic.
 * The bill benchmark measures that this uses about all of the Free plan's Durable Object requests
 * and row writes.
 */
function getFreePlanNotes(rules: readonly Rule[]): readonly string[] {
  const costlyRule = rules.find(
    (rule) => rule.threshold === 1 && rule.limit > 0 && rule.isCandidate !== true && isOnAllTraffic(rule),
  );
  if (costlyRule === undefined) {
    return [];
  }
  return [
    `the rule ${quote(costlyRule.name)} is exact on all traffic. At ${formatNumber(FREE_PLAN.requests)} requests a day, it can use up the Free plan's Durable Object requests and row writes. A rule that is not exact usually needs less`,
  ];
}

export const deployCheck: Check = {
  codes: {},
  run: ({ scopes, code }) => ({ notes: scopes === undefined ? [] : getDeployNotes(scopes, code) }),
};

export const webhookCheck: Check = {
  codes: {},
  run: ({ scopes, rules }) => ({ notes: scopes === undefined ? [] : getWebhookNotes(rules, scopes) }),
};

export const freePlanCheck: Check = {
  codes: {},
  run: ({ rules }) => ({ notes: getFreePlanNotes(rules) }),
};
