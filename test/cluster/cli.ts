/** Runs the CLI as a process. */
import { execFile } from "node:child_process";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ROOT } from "../../scripts/entries.ts";

export interface CliResult {
  readonly code: unknown;
  readonly stdout: string;
  readonly stderr: string;
}

/** The process gets only these variables and Node's compile cache, without which it would strip all types again. */
export function runCli(
  args: readonly string[],
  variables: Readonly<Record<string, string>>,
  input: string | Buffer = "",
): Promise<CliResult> {
  const env = { ...variables, NODE_COMPILE_CACHE: process.env.NODE_COMPILE_CACHE };
  const options = { env, maxBuffer: 2 ** 26, cwd: tmpdir() };
  return new Promise((resolve) => {
    const child = execFile(
      process.execPath,
      [join(ROOT, "cli/main.ts"), ...args],
      options,
      (error, stdout, stderr) => resolve({ code: error?.code ?? 0, stdout, stderr }),
    );
    if (input !== "") {
      child.stdin?.end(input);
    }
  });
}
