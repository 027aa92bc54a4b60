/** `check --url`: which rules a running Worker goes by, and who has changed which of them for a time. */
import { quote, visible } from "../../shared/quote.ts";
import type { LiveRule, SignedChange } from "../../shared/telemetry/live.ts";
import { durationMs, formatDuration } from "../../shared/time.ts";
import { fail } from "../cli/cli.ts";
import { count } from "../cli/columns.ts";
import { exchange } from "../client/exchange.ts";
import type { Wish } from "./options.ts";

/** The Worker waits up to 5 s for its hub. */
const ANSWER_MS = 10_000;

/** The answer of `GET /v1/rules`. */
interface Running {
  readonly rules: readonly LiveRule[];
  /** `null` if the Worker did not reach its hub. Older releases leave it out, and go by no changes. */
  readonly changes?: readonly SignedChange[] | null;
}

/** Returns the exit code. Only within `runCli`. */
export async function checkRunning(url: string, { strict, json }: Wish): Promise<number> {
  if (!/^https?:\/\/[^/]/.test(url))
    fail(`--url ${quote(url)}: allowed is the address of the API, such as https://example.com/_onecount`);
  // An option would show the token to every user of the machine.
  const token =
    process.env.ONECOUNT_TOKEN ||
    fail("--url needs the Worker's VIEW_TOKEN or ADMIN_TOKEN in ONECOUNT_TOKEN");
  const address = `${url.replace(/\/+$/, "")}/v1/rules`;
  const answer = await exchange({
    fetch,
    url: address,
    token,
    timeoutMs: ANSWER_MS,
    method: "GET",
    body: undefined,
  });
  if (answer.kind === "failed") fail(`${address}: ${visible(answer.message)}`);
  const { rules, changes = [] } = (answer.json ?? {}) as Running;
  if (!Array.isArray(rules)) fail(`${address}: the answer has no rules; is this the address of the API?`);
  if (changes === null)
    fail(`${url}: the Worker cannot reach its hub, so it does not know which rules are changed`);
  const lines = rules.flatMap((rule) => [
    `  ${describe(rule)}`,
    ...changes
      .filter(({ ruleVersion }) => ruleVersion === rule.version)
      .map((one) => `    ${describeChange(one)}`),
  ]);
  const verdict = `${url}: ${count(rules.length, "rule")} running, ${changes.length || "none"} changed`;
  console.log(
    json
      ? JSON.stringify({ url, rules, changes }, undefined, 2)
      : [verdict, ...lines].map(visible).join("\n"),
  );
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
