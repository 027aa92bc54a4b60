/** `check --url`: which rules a running Worker goes by, who has changed which of them for a time, and what a deploy would reset. */
import { quote, visible } from "../../shared/quote.ts";
import type { LiveRule, SignedChange } from "../../shared/telemetry/live.ts";
import { durationMs, formatDuration } from "../../shared/time.ts";
import { fail } from "../cli/cli.ts";
import { count } from "../cli/columns.ts";
import { fetchDeployed } from "../ids/deployed.ts";
import { checkDeployment } from "./deployment.ts";
import type { Wish } from "./options.ts";

/** Returns the exit code. Only within `runCli`. */
export async function checkRunning(url: string, wish: Wish): Promise<number> {
  const { strict, json } = wish;
  const deployed = await fetchDeployed(url);
  const { rules, changes = [] } = deployed;
  if (changes === null)
    fail(`${url}: the Worker cannot reach its hub, so it does not know which rules are changed`);
  const { compared, warnings, notes } = await checkDeployment(url, deployed, wish);
  const lines = rules.flatMap((rule) => [
    `  ${describe(rule)}`,
    ...changes
      .filter(({ ruleVersion }) => ruleVersion === (rule.variantId ?? rule.version))
      .map((one) => `    ${describeChange(one)}`),
  ]);
  const verdict = `${url}: ${count(rules.length, "rule")} running, ${changes.length || "none"} changed`;
  const isSafe = compared !== undefined && !warnings.some(({ kind }) => kind === "reset");
  const remarks = [
    ...(compared === undefined
      ? []
      : [`${compared}: a deploy would ${isSafe ? "reset nothing" : "reset state"}`]),
    ...warnings.map(
      ({ rule, text }) => `warning: ${rule === undefined ? "" : `rule ${quote(rule)}: `}${text}`,
    ),
    ...notes.map((note) => `note: ${note}`),
  ];
  console.log(
    json
      ? JSON.stringify({ url, rules, changes, compared, warnings, notes }, undefined, 2)
      : [verdict, ...lines, "", ...remarks].map(visible).join("\n").trimEnd(),
  );
  if (strict && warnings.length > 0) fail(`${url}: ${count(warnings.length, "warning")} (--strict)`);
  if (strict && changes.length > 0) fail(`${url}: ${count(changes.length, "rule")} changed (--strict)`);
  return 0;
}

function describe({ name, plan, limit, windowMs, calendar, algorithm, mode }: LiveRule): string {
  const window = calendar === undefined ? formatDuration(durationMs(windowMs)) : `a ${calendar.unit}`;
  const quota = algorithm === "concurrent" ? `${limit} at once` : `${limit} in ${window}`;
  return `${name}${plan === undefined ? "" : `, plan ${plan}`}: ${quota}${mode === "shadow" ? ", shadow" : ""}`;
}

function describeChange({ who, by, until, limit, blockForMs, mode }: SignedChange): string {
  const terms = [
    limit !== undefined && `limit = ${limit}`,
    blockForMs !== undefined && `block_for = "${formatDuration(blockForMs)}"`,
    mode !== undefined && `mode = "${mode}"`,
  ].filter(Boolean);
  const end = new Date(until).toISOString().replace(/\.\d+/, "");
  return `changed by ${who ?? `token ${by}`} until ${end}: ${terms.join(", ")}`;
}
