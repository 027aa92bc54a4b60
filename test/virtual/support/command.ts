/** Runs the CLI's commands in this process, against a virtual Worker. They use globals, so run one at a time. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { onTestFinished, vi } from "vitest";
import { isOperatorCommand } from "../../../cli/operate/names.ts";
import type { Isolate } from "./isolate.ts";

interface Target {
  readonly url: string;
  readonly token: string;
  readonly fetch: Isolate["fetch"];
}

async function loadCommand(name: string | undefined) {
  if (name === "check") {
    return (await import("../../../cli/check/command.ts")).check;
  }
  if (!isOperatorCommand(name)) {
    throw new Error(`The command ${name} does not call a Worker`);
  }
  return (await import("../../../cli/operate/commands.ts")).OPERATOR_COMMANDS[name];
}

/** @param load returns the command, such as that of an earlier release */
export async function runCommand(
  [name, ...args]: readonly string[],
  { url, token, fetch }: Target,
  load = loadCommand,
) {
  const command = await load(name);
  const result = { code: 0, stdout: "", stderr: "" };
  const write = (stream: "stdout" | "stderr", text: unknown): boolean => {
    result[stream] += text;
    return true;
  };
  const spies = [
    vi.spyOn(process.stdout, "write").mockImplementation((text) => write("stdout", text)),
    vi.spyOn(console, "log").mockImplementation((line) => write("stdout", `${line}\n`)),
    vi.spyOn(console, "error").mockImplementation((line) => write("stderr", `${line}\n`)),
  ];
  vi.stubGlobal("fetch", fetch).stubEnv("ONECOUNT_URL", url).stubEnv("ONECOUNT_TOKEN", token);
  try {
    result.code = Number((await command(args, `onecount ${name}`)) ?? 0);
  } catch (error) {
    if (!(error instanceof Error && "exitCode" in error)) {
      throw error;
    }
    result.code = Number(error.exitCode);
    write("stderr", error.message);
  } finally {
    for (const spy of spies) {
      spy.mockRestore();
    }
    vi.unstubAllGlobals().unstubAllEnvs();
  }
  return result;
}

/** Returns the path of a file with this text, which exists until the test ends. */
export function writeInput(text: string, name = "input"): string {
  const folder = mkdtempSync(join(tmpdir(), "onecount-input-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  writeFileSync(join(folder, name), text);
  return join(folder, name);
}
