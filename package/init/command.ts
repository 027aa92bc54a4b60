/** `npx --no-install onecount init`: puts the limiter into a Worker's project. */
import { once } from "node:events";
import { relative } from "node:path";
import { createInterface } from "node:readline/promises";
import { quote } from "../../shared/quote.ts";
import { fail, options } from "../cli/cli.ts";
import { builtFor, programFor, wranglerFileFor } from "../cli/wrangler-place.ts";
import { fieldWishOf, LOGS_MAX } from "../replay/options.ts";
import type { Table } from "../replay/rules.ts";
import type { ByHand } from "./entries.ts";
import { writeAll } from "./files.ts";
import { isRulePath } from "./first-rule.ts";
import { planFromLogs } from "./from-logs.ts";
import { type Plan, planFor, planForNew, planForProgram } from "./project.ts";
import { diffOf, farewell } from "./words.ts";

const help = (usage: string): string => `Usage: ${usage} [LOG... | --path PATH] [--dry-run] [--yes]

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

/** Runs it and returns the exit code. Only within `runCli`. */
export async function init(args: string[], usage: string): Promise<number> {
  const spec = {
    path: { type: "string" },
    client: { type: "string" },
    fields: { type: "string" },
    "dry-run": { type: "boolean" },
    yes: { type: "boolean" },
  } as const;
  const { values, positionals: logs } = options(spec, help(usage), LOGS_MAX, args);
  const { path } = values;
  if (path !== undefined && !isRulePath(path))
    fail(`--path ${quote(path)}: a path such as /login or "/api/*" is allowed`);
  if (path !== undefined && logs.length > 0) fail("--path and logs both say what is limited: leave one out");
  if (logs.length === 0 && (values.client ?? values.fields) !== undefined)
    fail("--client and --fields are about logs: name one");
  const found = wranglerFileFor(".");
  // The next build would write over a change of a configuration that a build made.
  const file = found === builtFor(".") ? undefined : found;
  const program = programFor(".");
  const planWith = (proposed?: readonly Table[]): Plan =>
    file !== undefined
      ? planFor(relative("", file), path, proposed)
      : program !== undefined
        ? planForProgram(relative("", program), path, proposed)
        : planForNew("", path, proposed);
  const plan =
    logs.length === 0
      ? planWith()
      : await planFromLogs(logs, fieldWishOf(values), file && relative("", file), planWith);
  for (const change of plan.changes) console.log(diffOf(change));
  for (const one of plan.byHand) console.error(byHandText(one));
  for (const note of plan.notes) console.error(`onecount: ${note}`);
  const exitCode = plan.byHand.length > 0 ? 1 : 0;
  if (plan.changes.length > 0) {
    if (values["dry-run"]) return exitCode;
    if (!values.yes && !(await isAgreed())) return fail("nothing is changed");
    writeAll(plan.changes);
  }
  if (exitCode === 0) console.log(farewell(plan, plan.changes.length > 0));
  return exitCode;
}

const byHandText = ({ file, problem, lines }: ByHand): string =>
  `onecount: ${file} is left as it is: ${problem}. Add to it:\n\n${lines}`;

async function isAgreed(): Promise<boolean> {
  const { CI } = process.env;
  if ((CI !== undefined && CI !== "" && CI !== "false") || !process.stdin.isTTY || !process.stdout.isTTY)
    return true;
  const terminal = createInterface({ input: process.stdin, output: process.stdout });
  // On Ctrl-C and Ctrl-D newer versions of Node fail the question, and older ones leave it open.
  const ended = once(terminal, "close").then(() => "n");
  const asked = terminal.question("Write these changes? [Y/n] ").catch(() => "n");
  const answer = await Promise.race([asked, ended]);
  terminal.close();
  return /^\s*(?:y(?:es)?)?\s*$/i.test(answer);
}
