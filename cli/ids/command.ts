/** `npx --no-install onecount ids`: gives the rules of an existing project stable ids, and keeps their counters. */
import { escapeUnsafe } from "../../shared/quote.ts";
import { epochMs } from "../../shared/time.ts";
import type { ConfigFile } from "../config/config-file.ts";
import { formatDiff } from "../config/edit/diff.ts";
import { editConfigFile } from "../config/edit/edit-config.ts";
import { writeChanges } from "../config/edit/files.ts";
import { findIdsSizeProblems } from "../config/variable-size.ts";
import { describeScope } from "../project/rules.ts";
import { fetchDeployed } from "../remote/deployed.ts";
import { fail, parseOptions } from "../terminal/run.ts";
import { formatEntryLine } from "./entry.ts";
import {
  buildIdTable,
  explainPlans,
  listIdChanges,
  planUpdate,
  readConfig,
  readProjects,
  type Update,
} from "./update.ts";

const buildHelp = (usage: string): string => `Usage: ${usage} [FILE] [--env NAME] [--url URL] [--dry-run]

Add the variable RULE_IDS, for rules in the deprecated list form that "onecount convert" cannot rewrite, such as a list in
code. With it, such a rule keeps its counters, bans and overrides when you edit it, unless you change its name or how it
counts. The variable records the ids that the rules have now, so nothing is reset. A table of rules does not need it.

Without --url, the rules in the project must be the ones that are deployed. Run this before you edit them.

Arguments:
  FILE        A cloudflare.config.ts, wrangler.json, wrangler.jsonc or wrangler.toml (default: the first of these that exists)

Options:
  --env NAME  Change only this environment (default: all environments that have rules)
  --url URL   Take the ids from the deployed Worker whose API is at URL. This also works for rules in code, and repairs an
              existing RULE_IDS. It changes one environment, and needs a token in the variable ONECOUNT_TOKEN
  --dry-run   Show the changes without writing them
  --help      Show this help

Exit code: 0 if the rules have stable ids. Otherwise 1, and the file is unchanged.`;

/** Runs the command and returns the exit code. Call it only inside `runCli`. */
export async function addRuleIds(args: string[], usage: string): Promise<number> {
  const spec = { env: { type: "string" }, url: { type: "string" }, "dry-run": { type: "boolean" } } as const;
  const { values, positionals } = parseOptions(spec, buildHelp(usage), 1, args);
  const source = readConfig(positionals[0]);
  const { file } = source;
  const now = epochMs(Date.now());
  const deployed = values.url === undefined ? undefined : await fetchDeployed(values.url);
  const projects = readProjects(source, values.env, deployed, now);
  const updates = projects.flatMap((project) => planUpdate(source, project, deployed, now) ?? []);
  if (updates.length === 0) {
    const reason = projects.every(({ ids }) => ids !== undefined)
      ? `RULE_IDS is set${deployed ? " and matches the deployed Worker" : ""}`
      : `The rules have stable ids${deployed ? " that match the deployed Worker" : ""}`;
    console.log(`${file}: nothing to change. ${reason}.`);
    return 0;
  }
  const change = { file, before: source.text, after: addIds(source, updates) };
  console.log(formatDiff(change));
  for (const note of new Set(updates.flatMap(explainUpdate))) {
    console.log(`note: ${escapeUnsafe(note)}`);
  }
  if (values["dry-run"]) {
    return 0;
  }
  writeChanges([change]);
  console.log(
    `${file}: stable ids are set for ${updates.map(({ project }) => describeScope(project.scope)).join(", ")}.`,
  );
  if (deployed === undefined) {
    console.log(
      "Before you deploy, confirm that nothing is reset: npx --no-install onecount check --url URL",
    );
  }
  return 0;
}

function addIds(source: ConfigFile, updates: readonly Update[]): string {
  const { file, format } = source;
  const changes = updates.flatMap((update) => {
    const [tooLarge] = findIdsSizeProblems(buildIdTable(update));
    if (tooLarge !== undefined) {
      printEntries(update, format);
      fail(
        `${file} is unchanged, because RULE_IDS would have ${tooLarge.found}, and a variable holds 5 KB. Add it yourself with those entries above whose state you need. The other rules are reset once, and then have stable ids too`,
      );
    }
    return listIdChanges(update);
  });
  const edited = editConfigFile(source, changes);
  if (edited !== undefined) {
    return edited;
  }
  for (const update of updates) {
    printEntries(update, format);
  }
  return fail(
    `${file} is unchanged, because it cannot be edited safely. Add the entries above to the variable RULE_IDS`,
  );
}

function printEntries({ project, entries }: Update, format: ConfigFile["format"]): void {
  console.error(`RULE_IDS for ${describeScope(project.scope)}:`);
  for (const [name, entry] of entries) {
    console.error(`  ${escapeUnsafe(formatEntryLine(name, entry, format))}`);
  }
}

const explainUpdate = (update: Update): readonly string[] => [
  ...explainPlans(update),
  ...(update.project.ids === undefined ? update.project.rescaledPlans : []),
];
