/** Reads the commands in package.json's scripts with which Wrangler runs or deploys a Worker. */
import { dirname, resolve } from "node:path";
import { findUp, readManifest } from "./manifest.ts";
import { findWranglerConfig } from "./wrangler-files.ts";

/** A word of a script without its quotes, and its offset in the script. */
interface Word {
  readonly text: string;
  readonly start: number;
}

/** All paths are absolute. */
export interface ScriptCommand {
  /** The script's name. */
  readonly script: string;
  readonly action: "deploy" | "dry-run" | "dev";
  readonly cwd: string;
  /** The files that `--config` names. */
  readonly configs: readonly string[];
  readonly env: string | undefined;
  readonly workerName: string | undefined;
  /** The argument that overrides the configuration's `main`. */
  readonly main: (Word & { readonly path: string }) | undefined;
}

const TOKEN = /"([^"]*)"|'([^']*)'|[&|;()]|--?[\w-]+(?==)|[^\s"'&|;()=][^\s"'&|;()]*/g;
const SEPARATOR = /^[&|;()]$/;
const WRANGLER = /(?:^|\/)wrangler(?:@\S+)?$/;
/** The words that may precede a program, as in `pnpm exec wrangler`. */
const LAUNCHER = /^(?:npx|pnpm|yarn|bunx?|exec|--[\w-]+)$/;
/** The flags whose value could be mistaken for a subcommand or a module. */
const VALUE_FLAG = /^(?:-[ce]|--(?:config|env|env-file|cwd|profile|name|outfile|message|tag|env-interface))$/;
/** The values of `--var`, `--define` and `--alias` have a colon. */
const MODULE = /^[^:]+\.[cm]?[jt]sx?$/;

/** A quoted command, as `concurrently` takes it, is read like a subshell. */
const splitWords = (script: string, offset = 0): readonly Word[] =>
  [...script.matchAll(TOKEN)].flatMap((match) => {
    const quoted = match[1] ?? match[2];
    const start = offset + match.index + (quoted === undefined ? 0 : 1);
    return quoted !== undefined && /\bwrangler\S*\s/.test(quoted)
      ? [{ text: "(", start }, ...splitWords(quoted, start), { text: ")", start }]
      : [{ text: quoted ?? match[0], start }];
  });

export function listScriptCommands(folder: string): readonly ScriptCommand[] {
  return Object.entries(readManifest(folder).scripts).flatMap(([script, text]) => {
    const commands: ScriptCommand[] = [];
    const outerFolders: string[] = [];
    let cwd = resolve(folder);
    let words: Word[] = [];
    for (const word of splitWords(`${text};`)) {
      if (!SEPARATOR.test(word.text)) {
        words.push(word);
        continue;
      }
      const command = parseCommand(script, words, cwd);
      if (command !== undefined) {
        commands.push(command);
      }
      if (words[0]?.text === "cd") {
        cwd = resolve(cwd, words[1]?.text ?? ".");
      }
      if (word.text === "(") {
        outerFolders.push(cwd);
      }
      if (word.text === ")") {
        cwd = outerFolders.pop() ?? cwd;
      }
      words = [];
    }
    return commands;
  });
}

interface WranglerArguments extends Pick<ScriptCommand, "cwd" | "configs"> {
  readonly args: readonly Word[];
  /** The subcommand, and the other arguments that are neither flags nor their values. */
  readonly operands: readonly Word[];
  getValues(...flags: string[]): readonly string[];
}

/** A command of another program has no arguments. */
function readArguments(words: readonly Word[], folder: string): WranglerArguments {
  const programAt = words.findIndex(({ text }) => WRANGLER.test(text));
  const args = programAt === -1 ? [] : words.slice(programAt + 1);
  const getPrevious = (index: number): string => args[index - 1]?.text ?? "";
  const getValues = (...flags: string[]): readonly string[] =>
    args.filter((_, index) => flags.includes(getPrevious(index))).map(({ text }) => text);
  const operands = args.filter(
    ({ text }, index) => !text.startsWith("-") && !VALUE_FLAG.test(getPrevious(index)),
  );

  const cwd = resolve(folder, ...getValues("--cwd"));
  const configs = getValues("-c", "--config").map((file) => resolve(cwd, file));
  return { args, operands, getValues, cwd, configs };
}

function parseCommand(script: string, words: readonly Word[], folder: string): ScriptCommand | undefined {
  const { args, operands, getValues, cwd, configs } = readArguments(words, folder);
  const [first, second] = operands.map(({ text }) => text);
  const deploys = first === "deploy" || (first === "versions" && second === "upload");
  // With this flag, Wrangler reads the configuration of cf.
  if ((!deploys && first !== "dev") || args.some(({ text }) => text.endsWith("-new-config"))) {
    return undefined;
  }
  const main = operands.find(({ text }) => MODULE.test(text));
  const variable = words.find(({ text }) => text.startsWith("CLOUDFLARE_ENV="));
  const isDryRun = args.some(({ text }) => text === "--dry-run");
  return {
    script,
    action: isDryRun ? "dry-run" : deploys ? "deploy" : "dev",
    cwd,
    configs,
    env: (getValues("-e", "--env")[0] ?? variable?.text.split("=")[1]) || undefined,
    workerName: getValues("--name")[0],
    main: main && { ...main, path: resolve(cwd, main.text) },
  };
}

/** Lists the commands whose first Worker has this configuration. */
export function listOwnCommands(file: string): readonly ScriptCommand[] {
  return listScriptCommands(findScriptsFolder(file)).filter((command) => usesConfig(command, file));
}

const usesConfig = ({ configs, cwd }: Pick<ScriptCommand, "cwd" | "configs">, file: string): boolean =>
  (configs[0] ?? findWranglerConfig(cwd)) === resolve(file);

export const TYPES_FILE = "worker-configuration.d.ts";

/**
 * Returns the name of a script that does nothing but generate the types of this configuration.
 * @param output the file that the script must write, if that matters
 */
export function findTypesScript(file: string, output?: string): string | undefined {
  const folder = findScriptsFolder(file);
  const { scripts } = readManifest(folder);

  return Object.keys(scripts).find((script) => {
    const words = splitWords(String(scripts[script]));
    const command = readArguments(words, folder);
    const [subcommand, path = TYPES_FILE] = command.operands.map(({ text }) => text);

    const runsOnlyWrangler =
      WRANGLER.test(words.find(({ text }) => !LAUNCHER.test(text))?.text ?? "") &&
      !words.some(({ text }) => SEPARATOR.test(text)) &&
      !(`pre${script}` in scripts || `post${script}` in scripts);
    const writesTypes = subcommand === "types" && !words.some(({ text }) => text === "--check");
    const hasOutput = output === undefined || resolve(command.cwd, path) === resolve(output);
    return runsOnlyWrangler && writesTypes && hasOutput && usesConfig(command, file);
  });
}

/** Returns the folder of the package that contains a configuration. */
export const findScriptsFolder = (file: string): string =>
  dirname(findUp(dirname(file), "package.json") ?? file);

/** Whether a script of the package in this folder fails if the generated types are out of date. */
export const checksTypes = (folder: string): boolean =>
  Object.values(readManifest(folder).scripts).some((script) =>
    /\bwrangler\S*\s+types\b[^&|;]*--check\b/.test(String(script)),
  );
