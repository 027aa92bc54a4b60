/** `npx --no-install onecount convert`: rewrites the list form of a project's rules as tables, and resets nothing. */
import { escapeUnsafe } from "../../shared/quote.ts";
import { epochMs } from "../../shared/time.ts";
import { formatDiff } from "../config/edit/diff.ts";
import { writeChanges } from "../config/edit/files.ts";
import { readConfig, readProjects } from "../ids/update.ts";
import { fetchDeployed } from "../remote/deployed.ts";
import { parseOptions } from "../terminal/run.ts";
import { planConversion } from "./plan.ts";

const buildHelp = (usage: string): string => `Usage: ${usage} [FILE] [--env NAME] [--url URL] [--dry-run]

Rewrite the deprecated list form of the variable RULES, and of the rules files that the Worker imports, as a table of rules
by name. The rules keep their counters, bans and overrides, and limit the same requests. Comments are preserved. A second run
changes nothing.

Without --url, the rules in the project must be the ones that are deployed. Run this before you edit them.

Arguments:
  FILE        A wrangler.json, wrangler.jsonc or wrangler.toml (default: the one that Wrangler reads in this folder)

Options:
  --env NAME  Change only this environment (default: the top level and all environments)
  --url URL   Take the rules' ids from the deployed Worker whose API is at URL. It changes one environment, and needs a token
              in the variable ONECOUNT_TOKEN
  --dry-run   Show the changes without writing them
  --help      Show this help

Exit code: 0 if the lists were converted, or if there are none. Otherwise 1, and no file is changed.`;

/** Runs the command and returns the exit code. Call it only inside `runCli`. */
export async function convert(args: string[], usage: string): Promise<number> {
  const spec = { env: { type: "string" }, url: { type: "string" }, "dry-run": { type: "boolean" } } as const;
  const { values, positionals } = parseOptions(spec, buildHelp(usage), 1, args);
  const source = readConfig(positionals[0]);
  const now = epochMs(Date.now());
  const deployed = values.url === undefined ? undefined : await fetchDeployed(values.url);
  const projects = readProjects(source, values.env, deployed, now);
  const { changes, notes } = planConversion(source, projects, deployed, now);
  if (changes.length === 0) {
    console.log(`${source.file}: nothing to change.`);
  }
  for (const change of changes) {
    console.log(formatDiff(change));
  }
  for (const note of notes) {
    console.log(`note: ${escapeUnsafe(note)}`);
  }
  if (values["dry-run"] || changes.length === 0) {
    return 0;
  }
  writeChanges(changes);
  console.log(`Changed ${changes.map(({ file }) => file).join(", ")}.`);
  console.log("Before you deploy, confirm that nothing is reset: npx --no-install onecount check --url URL");
  return 0;
}
