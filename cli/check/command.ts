/** Implements the check command, independently of the program name that invokes it. */
import { existsSync } from "node:fs";
import { dirname } from "node:path";
import { formatCount } from "../terminal/columns.ts";
import { fail } from "../terminal/run.ts";
import { findCfConfig, readWranglerVersion } from "../terminal/wrangler-files.ts";
import { analyzeCode } from "./bundled.ts";
import { checkSource } from "./check.ts";
import {
  formatAdditions,
  formatCostAssumptions,
  formatGuarantees,
  formatProblems,
  formatRules,
  formatVerdict,
  formatWarningsAndNotes,
  GUARANTEE_FORMULA,
} from "./format.ts";
import { parseCheckArgs } from "./options.ts";
import { checkOtherConfigs } from "./other-configs.ts";
import { checkRunningWorker } from "./running.ts";
import { findAdjacentRulesFile, readSource } from "./source.ts";
import { addSourceRules } from "./source-rules/read.ts";

/**
 * Runs the command and returns the exit code. Call it only inside `runCli`.
 * @param usage the command line to show in the help text
 */
export function check(args: string[], usage: string): number | Promise<number> {
  const options = parseCheckArgs(args, usage);
  return options.url === undefined ? checkRules(args, usage) : checkRunningWorker(options.url, options);
}

/** Runs the command for a local file and returns the exit code. */
export function checkRules(args: string[], usage: string): number {
  const { file, env, strict, verbose, json, mix } = parseCheckArgs(args, usage);
  const program = existsSync(file) ? undefined : findCfConfig(dirname(file));
  if (program !== undefined)
    fail(
      `${program} is a program, which the check cannot read; have the code import its rules from a rules.json, and check that`,
    );
  const source = readSource(file);
  if (source.rulesIn !== undefined && env !== undefined)
    fail(`--env ${env}: a file of rules has no environments`);
  const code = source.rulesIn === undefined ? addSourceRules(file, analyzeCode(source)) : undefined;
  const unimportedRules = code?.files.length === 0 ? findAdjacentRulesFile(file) : undefined;
  const checked = checkSource(source, {
    env,
    previews: true,
    mix,
    code,
    unread: unimportedRules,
    wrangler: readWranglerVersion(dirname(file)),
  });
  const otherFiles = source.rulesIn === undefined ? checkOtherConfigs(file) : { warnings: [], notes: [] };
  const report = {
    ...checked,
    warnings: [...checked.warnings, ...otherFiles.warnings],
    notes: [...checked.notes, ...otherFiles.notes],
  };
  const { ok, problems, bindings, warnings } = report;
  const exitCode = ok && !(strict && warnings.length > 0) ? 0 : 1;
  if (json) {
    console.log(JSON.stringify({ file, ...report }, undefined, 2));
    return exitCode;
  }
  if (!ok) {
    console.error(`onecount: ${file}: ${formatCount(problems.length + bindings.length, "problem")}`);
    console.error(`${formatProblems(file, report)}\n${formatAdditions(file, report)}`.trimEnd());
    return exitCode;
  }
  console.log(formatVerdict(file, report));
  console.log(
    verbose
      ? `\n${formatRules(report)}\n\n${GUARANTEE_FORMULA}\n\n${formatCostAssumptions(report.cost)}`
      : formatGuarantees(report),
  );
  const remarks = formatWarningsAndNotes(file, report);
  if (remarks !== "") console.log(`\n${remarks}`);
  if (exitCode !== 0) fail(`${file}: ${formatCount(warnings.length, "warning")} (--strict)`);
  return exitCode;
}
