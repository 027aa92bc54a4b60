/** Stops a command in a project that has a list of rules, the field `strict`, or a removed middleware. */
import type { ConfigFile } from "../config/config-file.ts";
import { formatCount } from "../terminal/columns.ts";
import { fail } from "../terminal/run.ts";
import { type CheckOptions, type CheckReport, checkConfigFile } from "./check.ts";
import { formatProblems } from "./format.ts";

const isRemovedForm = ({ field, found }: CheckReport["problems"][number]): boolean =>
  field === "strict" || field === "import" || (field === "" && found === "a list");

/** Prints these problems as `check` does. Call it only inside `runCli`. */
export function rejectRemovedForms(source: ConfigFile, options: CheckOptions): void {
  const report = checkConfigFile(source, options);
  const problems = report.problems.filter(isRemovedForm);
  if (problems.length === 0) {
    return;
  }

  console.error(formatProblems(source.file, { ...report, problems, bindings: [], warnings: [] }));
  fail(`${source.file}: ${formatCount(problems.length, "problem")}`);
}
