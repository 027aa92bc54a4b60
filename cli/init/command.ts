/** `npx --no-install onecount init`: adds the rate limiter to a Workers project. */
import { once } from "node:events";
import { relative } from "node:path";
import { createInterface } from "node:readline/promises";
import { quote } from "../../shared/quote.ts";
import { LOGS_MAX, toFieldOptions } from "../replay/options.ts";
import type { RuleTable } from "../replay/rule-table.ts";
import { fail, parseOptions } from "../terminal/run.ts";
import { findCfConfig, findGeneratedConfig, findWranglerConfig } from "../terminal/wrangler-files.ts";
import type { ManualStep } from "./entries.ts";
import { writeChanges } from "./files.ts";
import { planFromLogs } from "./from-logs.ts";
import { formatDiff, formatNextSteps } from "./messages.ts";
import { type InitPlan, planForConfig, planForNewProject, planForProgram } from "./project.ts";
import { isRulePath } from "./starter-rule.ts";

const formatHelp = (usage: string): string => `Usage: ${usage} [LOG... | --path PATH] [--dry-run] [--yes]

Puts the limiter into the Worker's project in this folder: it adds the class that counts, a first rule and a secret for
\`wrangler dev\`, and wraps what the Worker exports. You see the changes first,
and a second run changes nothing.

LOG            access logs of the site: the rules are then those that the replay proposes for them. Rules that the
               project has already stay as they are

Options:
  --path PATH  what the first rule limits, such as /login or "/api/*" (by default a path that the Worker answers)
  --client FIELD, --fields LIST
               the logs' own names of fields, as for the replay
  --dry-run    show the changes, and write nothing
  --yes        do not ask. In CI, and where no terminal is, nobody is asked either
  --help       this text

Exit code: 0 if all is done, 1 if something is left for you to write.`;

/** Runs the command and returns its exit code. Call it only inside `runCli`. */
export async function init(args: string[], usage: string): Promise<number> {
  const spec = {
    path: { type: "string" },
    client: { type: "string" },
    fields: { type: "string" },
    "dry-run": { type: "boolean" },
    yes: { type: "boolean" },
  } as const;
  const { values, positionals: logs } = parseOptions(spec, formatHelp(usage), LOGS_MAX, args);
  const { path } = values;
  if (path !== undefined && !isRulePath(path))
    fail(`--path ${quote(path)}: a path such as /login or "/api/*" is allowed`);
  if (path !== undefined && logs.length > 0) fail("--path and logs both say what is limited: leave one out");
  if (logs.length === 0 && (values.client ?? values.fields) !== undefined)
    fail("--client and --fields are about logs: name one");
  const foundConfig = findWranglerConfig(".");
  // Ignore a generated configuration: the next build would overwrite any change to it.
  const file = foundConfig === findGeneratedConfig(".") ? undefined : foundConfig;
  const program = findCfConfig(".");
  const planWith = (proposed?: readonly RuleTable[]): InitPlan =>
    file !== undefined
      ? planForConfig(relative("", file), path, proposed)
      : program !== undefined
        ? planForProgram(relative("", program), path, proposed)
        : planForNewProject("", path, proposed);
  const plan =
    logs.length === 0
      ? planWith()
      : await planFromLogs(logs, toFieldOptions(values), file && relative("", file), planWith);
  for (const change of plan.changes) console.log(formatDiff(change));
  for (const step of plan.byHand) console.error(formatManualStep(step));
  for (const note of plan.notes) console.error(`onecount: ${note}`);
  const exitCode = plan.byHand.length > 0 ? 1 : 0;
  if (plan.changes.length > 0) {
    if (values["dry-run"]) return exitCode;
    if (!values.yes && !(await confirmChanges())) return fail("nothing is changed");
    writeChanges(plan.changes);
  }
  if (exitCode === 0) console.log(formatNextSteps(plan, plan.changes.length > 0));
  return exitCode;
}

const formatManualStep = ({ file, problem, lines }: ManualStep): string =>
  `onecount: ${file} is left as it is: ${problem}. Add to it:\n\n${lines}`;

async function confirmChanges(): Promise<boolean> {
  const { CI } = process.env;
  if ((CI !== undefined && CI !== "" && CI !== "false") || !process.stdin.isTTY || !process.stdout.isTTY)
    return true;
  const terminal = createInterface({ input: process.stdin, output: process.stdout });
  // On Ctrl-C and Ctrl-D, newer versions of Node reject the question's promise, and older ones leave it
  // pending.
  const closed = once(terminal, "close").then(() => "n");
  const question = terminal.question("Write these changes? [Y/n] ").catch(() => "n");
  const answer = await Promise.race([question, closed]);
  terminal.close();
  return /^\s*(?:y(?:es)?)?\s*$/i.test(answer);
}
