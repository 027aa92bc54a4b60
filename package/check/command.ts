/** The command, whatever it is called by. */
import { existsSync } from "node:fs";
import { dirname } from "node:path";
import { fail } from "../cli/cli.ts";
import { count } from "../cli/columns.ts";
import { programFor, wranglerVersion } from "../cli/wrangler-place.ts";
import { readCode } from "./bundled.ts";
import { checkSource } from "./check.ts";
import { remarksElsewhere } from "./elsewhere.ts";
import {
  BOUND,
  formatAdditions,
  formatMix,
  formatProblems,
  formatPromises,
  formatRemarks,
  formatRules,
  formatVerdict,
} from "./format.ts";
import { readWish } from "./options.ts";
import { checkRunning } from "./running.ts";
import { readSource, rulesBeside } from "./source.ts";

/**
 * Runs it and returns the exit code. Only within `runCli`.
 * @param usage how it was called, for its help
 */
export function check(args: string[], usage: string): number | Promise<number> {
  const wish = readWish(args, usage);
  return wish.url === undefined ? checkRules(args, usage) : checkRunning(wish.url, wish);
}

/** The same for a file. */
export function checkRules(args: string[], usage: string): number {
  const { file, env, strict, verbose, json, mix } = readWish(args, usage);
  const program = existsSync(file) ? undefined : programFor(dirname(file));
  if (program !== undefined)
    fail(
      `${program} is a program, which the check cannot read; have the code import its rules from a rules.json, and check that`,
    );
  const source = readSource(file);
  if (source.rulesIn !== undefined && env !== undefined)
    fail(`--env ${env}: a file of rules has no environments`);
  const code = source.rulesIn === undefined ? readCode(source) : undefined;
  const unread = code?.files.length === 0 ? rulesBeside(file) : undefined;
  const checked = checkSource(source, {
    env,
    previews: true,
    mix,
    code,
    unread,
    wrangler: wranglerVersion(dirname(file)),
  });
  const elsewhere = source.rulesIn === undefined ? remarksElsewhere(file) : { warnings: [], notes: [] };
  const report = {
    ...checked,
    warnings: [...checked.warnings, ...elsewhere.warnings],
    notes: [...checked.notes, ...elsewhere.notes],
  };
  const { ok, problems, bindings, warnings } = report;
  const exitCode = ok && !(strict && warnings.length > 0) ? 0 : 1;
  if (json) {
    console.log(JSON.stringify({ file, ...report }, undefined, 2));
    return exitCode;
  }
  if (!ok) {
    console.error(`onecount: ${file}: ${count(problems.length + bindings.length, "problem")}`);
    console.error(`${formatProblems(file, report)}\n${formatAdditions(file, report)}`.trimEnd());
    return exitCode;
  }
  console.log(formatVerdict(file, report));
  console.log(
    verbose ? `\n${formatRules(report)}\n\n${BOUND}\n\n${formatMix(report.cost)}` : formatPromises(report),
  );
  const remarks = formatRemarks(file, report);
  if (remarks !== "") console.log(`\n${remarks}`);
  if (exitCode !== 0) fail(`${file}: ${count(warnings.length, "warning")} (--strict)`);
  return exitCode;
}
