/** The command `list`. */
import * as v from "valibot";
import { CLAIMS_LISTED_MAX } from "../../shared/hub/feed.ts";
import { quote } from "../../shared/quote.ts";
import { formatNumber } from "../terminal/columns.ts";
import { fail, parseOptions } from "../terminal/run.ts";
import { COMMON_OPTIONS, callAndPrint, formatCommonHelp, READ_TOKENS } from "./connection.ts";
import { formatRows, formatTime, timeSchema } from "./format.ts";
import { listRules } from "./rules.ts";

const buildHelp = (usage: string): string => `Usage: ${usage} [clients] [--rule NAME]
       ${usage} rules

clients  Lists the clients that are counted globally now, because they reached a rule's threshold or are blocked. It
         shows the newest ${formatNumber(CLAIMS_LISTED_MAX)}. A banned client that sends no requests can be missing: use \`inspect\` for one client.
rules    Lists the rules of the running Worker, and their temporary changes.

Options:
  --rule NAME       list only the clients of this rule
${formatCommonHelp(READ_TOKENS)}`;

const claimSchema = v.object({
  ...{ rule: v.string(), plan: v.optional(v.string()), key: v.string() },
  blockedUntil: v.nullable(timeSchema),
});

function formatClaims(claims: readonly v.InferOutput<typeof claimSchema>[]): readonly string[] {
  if (claims.length === 0) return ["No client is claimed, over its limit or banned."];
  const table = formatRows(claims, {
    RULE: ({ rule }) => rule,
    PLAN: ({ plan }) => plan,
    KEY: ({ key }) => key,
    STATUS: ({ blockedUntil }) =>
      blockedUntil === null ? "not blocked" : `blocked until ${formatTime(blockedUntil)}`,
  });
  return claims.length < CLAIMS_LISTED_MAX
    ? table
    : [...table, "", "Older clients may be missing. Narrow the list with --rule."];
}

export function list(args: string[], usage: string): Promise<void> {
  const { values, positionals } = parseOptions(
    { ...COMMON_OPTIONS, rule: { type: "string" } },
    buildHelp(usage),
    1,
    args,
  );
  const [subject = "clients"] = positionals;
  const { rule } = values;
  if (subject === "rules")
    return rule === undefined ? listRules(values) : fail("--rule applies only to `list clients`");
  if (subject !== "clients") fail(`expected clients or rules, got ${quote(subject)} (see --help)`);
  return callAndPrint(values, {
    path: rule === undefined ? "/v1/claims" : `/v1/claims?${new URLSearchParams({ rule })}`,
    schema: v.object({ claims: v.array(claimSchema) }),
    format: ({ claims }) => formatClaims(claims),
  });
}
