/** `npx --no-install onecount replay`: shows which clients the rules would have rejected. */
import { accessSync, constants, existsSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { formatJson } from "../../terminal/json.ts";
import { fail, getErrorMessage } from "../../terminal/run.ts";
import { parseReplayArgs, type ReplayCliOptions } from "./options.ts";
import { buildReport } from "./report/build-report.ts";
import { renderReportPage } from "./report/page.ts";
import type { ReplayReport } from "./report/report.ts";
import { formatReport } from "./report/text.ts";
import { findRules } from "./rules.ts";
import { runReplay } from "./run.ts";

/**
 * Runs the command and returns its output. Must be called within `runCli`.
 * @param usage how the command was invoked, for the help text
 */
export async function replayLogs(args: string[], usage: string): Promise<string> {
  const startedAt = Date.now();
  const options = parseReplayArgs(args, usage);
  return emitReport(options, formatReport, async () => {
    const setup = findRules(options.rules, options.env, options.quotas[0]);
    return buildReport(setup, options, await runReplay(setup, options), startedAt);
  });
}

/** Creates the report and returns it as text or JSON. Also writes the HTML page if `--html` was given. */
export async function emitReport<Result extends ReplayReport>(
  { html, json }: Pick<ReplayCliOptions, "html" | "json">,
  format: (report: Result) => string,
  createReport: () => Promise<Result>,
): Promise<string> {
  if (html !== undefined) {
    assertWritableFolder(html);
  }
  const report = await createReport();
  if (html !== undefined) {
    writePage(html, renderReportPage(report));
  }
  return json ? formatJson(report) : format(report);
}

/** Checks the output folder first, so that the user does not see this error only after a long replay. */
function assertWritableFolder(file: string): void {
  const folder = dirname(file);
  if (!existsSync(folder)) {
    fail(`cannot write ${file}: the directory ${folder} does not exist`);
  }
  try {
    accessSync(folder, constants.W_OK);
  } catch {
    fail(`cannot write ${file}: permission denied`);
  }
}

function writePage(file: string, text: string): void {
  try {
    writeFileSync(file, text);
  } catch (error) {
    fail(`cannot write ${file}: ${getErrorMessage(error)}`);
  }
}
