/** The report as text for people. */
import { windowName } from "../../shared/calendar.ts";
import { quote } from "../../shared/quote.ts";
import { type AnswerTest, sourceOf } from "../../shared/rules/answers.ts";
import { variantName } from "../../shared/rules/check/written.ts";
import { formatProblem, type Rule } from "../../shared/rules/rule.ts";
import type { RuleProblem } from "../../shared/rules/rule-problem.ts";
import { formatVariable } from "../../shared/rules/variables.ts";
import { formatDuration } from "../../shared/time.ts";
import { count, number } from "../cli/columns.ts";
import { ANSWERED } from "./assets.ts";
import { CACHED } from "./cache.ts";
import type { CheckedRule, CheckReport } from "./check.ts";
import type { CostReport, RuleCost } from "./cost.ts";
import { coverText } from "./cover-text.ts";
import { located } from "./places.ts";
import { CALLS_ITSELF, UNCHECKED, UNLIMITED } from "./unlimited.ts";
import { VARS } from "./variables.ts";

/** Every problem at its place, as `FILE:LINE:COLUMN: …`. */
export function formatProblems(file: string, { problems, bindings, warnings }: CheckReport): string {
  const lines = problems.map(
    (problem) => `${located(problem.file ?? file, problem)}: ${inScope(problem)}${problemText(problem)}`,
  );
  for (const { message, ...place } of bindings)
    lines.push(`${located(file, place)}: ${inScope(place)}${message}`);
  // Rules that are mended would still not hold there.
  for (const warning of warnings) if (warning.kind === UNLIMITED) lines.push(formatWarning(file, warning));
  return lines.join("\n");
}

/** What to add, each block under a line that says where. */
export const formatAdditions = (file: string, { add }: CheckReport): string =>
  add.map((block) => `\n${headOf(file, block)}\n\n${block.text}\n`).join("");

/** Where a block belongs. JSON takes it at the beginning of a table, as it ends with a comma. */
function headOf(file: string, { text, into, replaces, ...place }: CheckReport["add"][number]): string {
  const table = into.length === 0 ? file : `${quote(into.join("."))} in ${located(file, place)}`;
  const where = text.startsWith("[") ? `at the end of ${file}` : `after the first { of ${table}`;
  const old = replaces.map(quote).join(" and ");
  return `Add this ${where}${old === "" ? "" : `, and take out the ${old} that it has`}:`;
}

const problemText = ({ rule, field, found, allowed }: Omit<RuleProblem, "at">): string =>
  rule === VARS
    ? formatVariable({ name: field, found, allowed })
    : formatProblem({ rule, field, found, allowed });

type InScope = Pick<CheckedRule, "env" | "previews">;

/** `environment "staging", previews`, or nothing for the top level. */
const scopeName = ({ env, previews }: InScope): string =>
  [...(env === undefined ? [] : [`environment ${quote(env)}`]), ...(previews ? ["previews"] : [])].join(", ");

const inScope = (scope: InScope): string => (scopeName(scope) === "" ? "" : `${scopeName(scope)}, `);

/** A rule as it is written, with its plans and its candidate. */
interface Group {
  readonly title: string;
  readonly variants: readonly { readonly rule: CheckedRule; readonly cost: RuleCost | undefined }[];
}

function groupsOf({ rules, cost }: CheckReport): readonly Group[] {
  const groups: { title: string; variants: Group["variants"][number][] }[] = [];
  for (const [index, rule] of rules.entries()) {
    const before = rules[index - 1];
    const isSame = before?.name === rule.name && scopeName(before) === scopeName(rule);
    const scope = scopeName(rule) === "" ? "" : ` (${scopeName(rule)})`;
    if (!isSame && rule.isCandidate !== true)
      groups.push({ title: `${rule.name}${scope}: ${coverText(rule)}`, variants: [] });
    groups.at(-1)?.variants.push({ rule, cost: cost.rules[index] });
  }
  return groups;
}

/** Whether all is well. */
export function formatVerdict(file: string, report: CheckReport): string {
  const { length } = report.warnings;
  const isOpen = report.warnings.some(
    ({ kind }) => kind === UNLIMITED || kind === ANSWERED || kind === CACHED,
  );
  const verdict =
    length === 0 ? "all right" : `${isOpen ? "but not all is limited, " : ""}${count(length, "warning")}`;
  return `${file}: ${count(groupsOf(report).length, "rule")}, ${verdict}`;
}

/** A line for each rule: whom it limits, and what it admits at most. */
export function formatPromises(report: CheckReport): string {
  const lines = groupsOf(report).map(({ title, variants }) => {
    const [first] = variants;
    const isUnseen = report.warnings.some(
      (warning) =>
        warning.kind === ANSWERED &&
        warning.rule === first?.rule.name &&
        scopeName(warning) === scopeName(first.rule),
    );
    const but = [
      ...(isUnseen ? [", but not where files answer first"] : []),
      ...(first?.rule.enforced === false ? [", once ENFORCE is on"] : []),
    ];
    return `${title}, ${variants.map(promiseOf).join("; ")}${but.join("")}`;
  });
  return lines.join("\n");
}

/** The first clause of a guarantee says the most that is admitted. */
function promiseOf({ rule }: Group["variants"][number]): string {
  const [most = ""] = rule.guarantee.replace(/^mode = shadow: .*?: /, "").split(/;| \(and|, whatever/);
  const name = variantName(rule);
  const counted = rule.count === undefined ? "" : `, counting only answers with ${answersText(rule.count)}`;
  const tagged = rule.action.kind === "tag" ? `, and more with the header ${rule.action.header}` : "";
  return `${name === "" ? "" : `${name}: `}${most}${counted}${tagged}`;
}

/** Each rule with its guarantee and costs, its plans and its candidate under it. */
export function formatRules(report: CheckReport): string {
  return groupsOf(report)
    .map(({ title, variants }) => {
      const [first] = variants;
      const isPlain = first !== undefined && variantName(first.rule) === "";
      const head = isPlain ? `${title}, ${limitsOf(first.rule)}` : title;
      return [head, ...variants.flatMap(({ rule, cost }) => variantLines(rule, cost))].join("\n");
    })
    .join("\n\n");
}

function variantLines(rule: CheckedRule, cost: RuleCost | undefined): readonly string[] {
  const name = variantName(rule);
  const lines = [rule.guarantee, ...rule.switches, ...(cost === undefined ? [] : [costLine(cost)])];
  return name === ""
    ? lines.map((line) => `  ${line}`)
    : [`  ${name}: ${limitsOf(rule)}`, ...lines.map((line) => `    ${line}`)];
}

function limitsOf(rule: Rule): string {
  const {
    limit,
    window,
    lease,
    grace,
    strict,
    spread,
    algorithm,
    burst,
    cost,
    costBy,
    costAfter,
    count: answers,
    owners,
  } = rule;
  if (rule.atOnce === true) return `${limit} at once, for ${formatDuration(window)} at most`;
  const parts = [`${limit} per ${windowName(rule)}${zoneText(rule)}`, thresholdText(rule)];
  if (grace !== 0) parts.push(`grace ${grace}`);
  if (lease !== 0) parts.push(`lease ${lease}`);
  if (strict !== 0) parts.push(`strict ${strict}`);
  if (spread !== "off") parts.push(`spread ${spread}`);
  parts.push(algorithm);
  if (algorithm === "token-bucket") parts.push(`burst ${burst}`);
  if (costBy !== undefined) parts.push(`cost 1 to ${costBy.max} by header:${costBy.header}`);
  else if (costAfter !== undefined)
    parts.push(`cost up to ${costAfter.max} by ${sourceOf(costAfter)}, ${cost} held`);
  else if (cost !== 1) parts.push(`cost ${cost}`);
  if (answers !== undefined) parts.push(`only answers with ${answersText(answers)}`);
  if (owners !== 0) parts.push(`${owners} shared ${owners === 1 ? "owner" : "owners"}`);
  return parts.join(", ");
}

const zoneText = ({ calendar }: Rule): string => (calendar === undefined ? "" : ` (${calendar.timeZone})`);

function answersText({ status = [], headers = {} }: AnswerTest): string {
  const statuses = status.map((one) => (one < 10 ? `${one}xx` : one)).join(" or ");
  const named = Object.entries(headers).map(([name, values]) => `${name}: ${values.join(" or ")}`);
  return [...(statuses === "" ? [] : [`status ${statuses}`]), ...named].join(" and ");
}

const thresholdText = ({ threshold, excessMax }: Rule): string =>
  excessMax === undefined
    ? `threshold ${threshold}`
    : `threshold auto (up to ${threshold}, excess_max ${excessMax})`;

const costLine = ({ asks, ownerRequests, hubMessages, rowsWritten, usd }: RuleCost): string =>
  `a million requests: ${number(asks)} wait for an owner, ${number(ownerRequests)} owner calls, ` +
  `${number(hubMessages)} hub calls, ${number(rowsWritten)} rows written: $${usd.toFixed(2)}`;

const percent = (share: number): string => `${number(Math.round(share * 10_000) / 100)} %`;

/** What the guarantee of each rule is computed with, once for all of them. */
export const BOUND = [
  "guarantee: at most L + (k − 1)(T − 1 + N) in any interval of one window (of fixed windows: in each), for limit L,",
  "           threshold T, grace N and k isolates that see the client",
].join("\n");

/** What the cost lines assume, once for all of them. */
export function formatMix(report: CostReport): string {
  const { mix, pricesAsOf, isolateMonthUsd, hubsMonthUsd, usageUsd } = report;
  const { busy, blocked, isolates, pace } = mix;
  return [
    `cost: of a million requests, ${percent(1 - busy)} from clients below the threshold, ${percent(busy)} from clients that are claimed,`,
    `      seen by ${count(isolates, "isolate")} each and using ${percent(pace)} of the limit in a window; ${percent(blocked)} blocked without asking`,
    "      (--busy, --blocked, --isolates, --pace). Estimates err upwards, see docs/operating.md. Prices of",
    `      ${pricesAsOf}, monthly allowances left out; besides, $${isolateMonthUsd.toFixed(2)} a month for each isolate that listens,`,
    `      and up to $${hubsMonthUsd.toFixed(2)} for what hubs keep of it for the live page and the metrics.`,
    ...(usageUsd === undefined
      ? []
      : [
          `      What clients use: up to $${usageUsd.month.toFixed(2)} a month for each rule with usage = true, and $${usageUsd.clientHours.toFixed(2)}`,
          "      for each million hours in which a client came.",
        ]),
  ].join("\n");
}

/** Warnings and notes, one line each. */
export function formatRemarks(file: string, { warnings, notes }: CheckReport): string {
  const lines = warnings.map((warning) => formatWarning(file, warning));
  return [...lines, ...notes.map((note) => `note: ${note}`)].join("\n");
}

function formatWarning(file: string, warning: CheckReport["warnings"][number]): string {
  const { kind, rule, field, text, file: own = file } = warning;
  const subject =
    kind === UNLIMITED || kind === UNCHECKED || kind === CALLS_ITSELF || kind === CACHED
      ? ""
      : `${inScope(warning)}${rule === VARS ? field : `rule ${quote(rule)}${field === "" ? "" : `, ${field}`}`}: `;
  return `${located(own, warning)}: warning: ${subject}${text}`;
}
