#!/usr/bin/env node
import { quote } from "../shared/quote.ts";
/** `npx --no-install onecount COMMAND`: the CLI for projects that use the package. */
import { fail, runCli } from "./terminal/run.ts";

const HELP = `Usage: npx --no-install onecount COMMAND [options]

Commands:
  init [LOG...]  puts the limiter into the Worker's project in this folder, with rules that fit the access logs
  check [FILE]   says whether a deploy of a wrangler.jsonc, wrangler.json or wrangler.toml (by default the one that
                 wrangler reads here) limits as its rules say, and what to add; also checks a rules.json alone
  ids [FILE]     gives the rules of an existing project stable ids, so that edits keep their counters, bans and overrides
  replay LOG...  puts the requests of access logs through these rules, tells who would have been denied, and
                 proposes rules

Each command has --help.
`;

const [command, ...rest] = process.argv.slice(2);

// Each command is imported only when it runs.
if (command === "init") {
  const { init } = await import("./init/command.ts");
  await runCli(() => init(rest, "npx --no-install onecount init"));
} else if (command === "check") {
  const { check } = await import("./check/command.ts");
  await runCli(() => check(rest, "npx --no-install onecount check"));
} else if (command === "ids") {
  const { addRuleIds } = await import("./ids/command.ts");
  await runCli(() => addRuleIds(rest, "npx --no-install onecount ids"));
} else if (command === "replay") {
  // A replay retains little memory but creates much garbage. By default, V8 would let the heap grow to four
  // times the retained size.
  (await import("node:v8")).setFlagsFromString("--heap-growing-percent=80");
  const { replayLogs } = await import("./replay/command.ts");
  await runCli(async () => {
    process.stdout.write(await replayLogs(rest, "npx --no-install onecount replay"));
  });
} else {
  await runCli(() => {
    if (command === "--help" || command === "-h") return process.stdout.write(HELP) && 0;
    return fail(
      command === undefined ? "no command (see --help)" : `unknown command ${quote(command)} (see --help)`,
    );
  });
}
