/**
 * Helpers for all commands: strict option parsing, `--help`, and one-line error messages.
 *
 * Every command exits with 0 on success. On failure it prints one line to stderr and exits with 1.
 */
import { type ParseArgsConfig, parseArgs } from "node:util";
import { quote } from "../../shared/quote.ts";

type OptionSpec = NonNullable<ParseArgsConfig["options"]>;
type ParsedOptions<S extends OptionSpec> = ReturnType<
  typeof parseArgs<{ options: S; allowPositionals: true; strict: true; args: string[] }>
>;

/**
 * Ends a command early. Commands throw this instead of calling `process.exit`, so that `finally` blocks can
 * stop servers and remove files.
 */
class CommandExit extends Error {
  readonly exitCode: number;
  constructor(message: string, exitCode: number) {
    super(message);
    this.exitCode = exitCode;
  }
}

/** Ends the command with `onecount: message` on stderr and exit code 1. Call it only inside `runCli`. */
export function fail(message: string): never {
  throw new CommandExit(message, 1);
}

/**
 * Parses the command line. `spec` has the format of `parseArgs` from `node:util`.
 *
 * `--help` and `-h` print `help` and end the command with exit code 0. An unknown option, a missing value or
 * an extra argument ends it with exit code 1.
 */
export function parseOptions<const S extends OptionSpec>(
  spec: S,
  help: string,
  maxPositionals = 0,
  args: string[] = process.argv.slice(2),
): ParsedOptions<S> {
  // Check for --help before parsing, so that it also works when the other options are invalid.
  const end = args.indexOf("--");
  const before = end === -1 ? args : args.slice(0, end);
  if (before.includes("--help") || before.includes("-h")) {
    process.stdout.write(help.endsWith("\n") ? help : `${help}\n`);
    throw new CommandExit("", 0);
  }
  const parsed = parseOrFail(spec, args);
  const extraArgument = parsed.positionals[maxPositionals];
  if (extraArgument !== undefined) {
    fail(`unexpected argument ${quote(extraArgument)} (see --help)`);
  }
  return parsed;
}

function parseOrFail<const S extends OptionSpec>(spec: S, args: string[]): ParsedOptions<S> {
  try {
    return parseArgs({ options: spec, allowPositionals: true, strict: true, args });
  } catch (error) {
    // Node's message continues with a long explanation. Its first sentence is enough.
    const [sentence = ""] = getErrorMessage(error).split(/\.\s|\n/);
    return fail(`${sentence.charAt(0).toLowerCase()}${sentence.slice(1).replace(/\.$/, "")} (see --help)`);
  }
}

/**
 * Runs a command and sets the exit code: the number that `main` returns, 0 if it returns anything else, or 1
 * if it throws.
 */
export async function runCli(main: () => unknown): Promise<void> {
  // The reader of a pipe may close it early (`… | head`). That is not a failure.
  process.stdout.on("error", (error: NodeJS.ErrnoException) => {
    if (error.code === "EPIPE") {
      process.exit(0);
    }
    throw error;
  });
  try {
    const result = await main();
    process.exitCode = typeof result === "number" ? result : 0;
  } catch (error) {
    if (!(error instanceof CommandExit)) {
      console.error("onecount: unexpected error, please report it:", error);
      process.exit(1);
    }
    if (error.message !== "") {
      console.error(`onecount: ${error.message}`);
    }
    process.exit(error.exitCode);
  }
}

const FILE_ERRORS: Readonly<Record<string, string>> = {
  ENOENT: "there is no such file",
  EACCES: "permission denied",
  EPERM: "permission denied",
  EISDIR: "it is a directory",
};

/** Describes why a file cannot be read, such as `cannot read x.toml: there is no such file`. */
export function formatFileError(path: string, error: unknown): string {
  const code = error instanceof Error && "code" in error ? String(error.code) : "";
  return `cannot read ${path}: ${FILE_ERRORS[code] ?? getErrorMessage(error)}`;
}

/** Returns the message of any thrown value. */
export const getErrorMessage = (error: unknown): string =>
  error instanceof Error ? error.message : String(error);
