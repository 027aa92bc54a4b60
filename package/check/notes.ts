/** What is worth knowing before a deploy, in one line each. */
import { shortToken } from "../../shared/keys/weak-secrets.ts";
import { quote } from "../../shared/quote.ts";
import { readProxies } from "../../shared/request/proxies.ts";
import type { Rule } from "../../shared/rules/rule.ts";
import { readSwitch } from "../../shared/rules/variables.ts";
import { number } from "../cli/columns.ts";
import { coversSite } from "./assets.ts";
import type { Code } from "./bundled.ts";
import { FREE_PLAN } from "./prices.ts";
import type { Scopes } from "./scopes.ts";
import { callsItself } from "./unlimited.ts";
import { isInSecretsStore } from "./variable-types.ts";

export const notesOf = ({ checked, withoutRules }: Scopes, { forwards }: Code): readonly string[] => [
  ...(checked.every((scope) => isInSecretsStore(scope, "KEY_SECRET"))
    ? []
    : [secretNote(checked.some(({ vars }) => vars.KEY_SECRET !== undefined))]),
  ...new Set(
    checked.flatMap(({ vars }) => [
      ...tokenNotes(vars.ADMIN_TOKEN, "ADMIN_TOKEN"),
      ...tokenNotes(vars.VIEW_TOKEN, "VIEW_TOKEN"),
      ...(vars.WARN_SECRET === undefined ? [] : [WARN_SECRET]),
      ...(readProxies(vars.TRUSTED_PROXIES).proxies?.secrets.length ? [PROXY_SECRET] : []),
    ]),
  ),
  ...checked.flatMap(({ env, vars }) => (readSwitch(vars.ENFORCE) === false ? [offNote(env)] : [])),
  ...withoutRules.flatMap(({ env, isPreview }) =>
    env === undefined && !isPreview ? [TOP_WITHOUT_RULES] : [],
  ),
  ...(forwards === undefined && checked.some(callsItself) ? [DOMAIN] : []),
];

const WARN_SECRET =
  "WARN_SECRET stands in the file for anybody to read; make it a secret (wrangler secret put WARN_SECRET)";

const PROXY_SECRET =
  "TRUSTED_PROXIES has a secret that stands in the file for anybody to read; make the variable a secret (wrangler secret put TRUSTED_PROXIES)";

/** A secret or a queue may say where warnings go, and the header alone may be what is wanted: so these are no warnings. */
export function warningNotes(rules: readonly Rule[], { checked }: Scopes): readonly string[] {
  const warning = rules.find(({ warnAt }) => warnAt !== undefined);
  const hooks = checked.filter((scope) => scope.vars.WARN_URL || isInSecretsStore(scope, "WARN_URL"));
  if (warning === undefined)
    return hooks.length === 0 ? [] : ["WARN_URL gets nothing, as no rule here has warn_at"];
  if (hooks.length === 0)
    return [
      `the rule ${quote(warning.name)} has warn_at, and there is no WARN_URL here: without that or the queue WARN_QUEUE only the header x-near-limit tells of it`,
    ];
  return hooks.some(
    (scope) => scope.vars.WARN_SECRET === undefined && !isInSecretsStore(scope, "WARN_SECRET"),
  )
    ? [
        "WARN_SECRET is a secret and cannot be seen here; without it nothing is sent to WARN_URL (openssl rand -base64 32 | wrangler secret put WARN_SECRET)",
      ]
    : [];
}

const TOP_WITHOUT_RULES =
  "the top level has no RULES: a deploy that names no environment goes out without any";

const DOMAIN =
  "on a Custom Domain this Worker is the origin: if it is onecount/worker, which passes requests on, it needs the site as the service ORIGIN";

const offNote = (env: string | undefined): string =>
  `ENFORCE is off${env === undefined ? "" : ` in the environment ${quote(env)}`}: everything is counted, and nobody is denied`;

const secretNote = (isInFile: boolean): string =>
  isInFile
    ? "KEY_SECRET stands in the file for anybody to read; make it a secret (wrangler secret put KEY_SECRET)"
    : "KEY_SECRET is a secret and cannot be seen here; without it keys are hashed under a fixed key that anybody can read (wrangler secret put KEY_SECRET)";

/** A secret cannot be seen here, and is looked at by the Worker. */
function tokenNotes(token: unknown, name: "ADMIN_TOKEN" | "VIEW_TOKEN"): readonly string[] {
  if (token === undefined) return [];
  const inFile = `${name} stands in the file for anybody to read; make it a secret (wrangler secret put ${name})`;
  return [inFile, shortToken(token, name)].filter((note) => note !== undefined);
}

/**
 * With a threshold of 1 each request of a quiet client asks an object. `loadtest/tools/free-plan.ts` measures that this takes all
 * calls of objects that the Free plan has, and more rows, and that other rules take about half of it.
 */
export function freePlanNotes(rules: readonly Rule[]): readonly string[] {
  const asking = rules.find(
    (rule) => rule.threshold === 1 && rule.limit > 0 && rule.isCandidate !== true && isOnAllTraffic(rule),
  );
  if (asking === undefined) return [];
  return [
    `the rule ${quote(asking.name)} has threshold = 1 on all traffic: with ${number(FREE_PLAN.requests)} requests a day it needs all calls of objects that the Free plan has, and more rows; a higher threshold needs half of that`,
  ];
}

const isOnAllTraffic = (rule: Rule): boolean => {
  const { paths: _, ...conditions } = rule.match;
  return coversSite(rule) && Object.values(conditions).every((condition) => condition === undefined);
};
