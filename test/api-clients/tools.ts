/** Installs and runs the Python and Go tools. They are cached outside the repository. */
import { spawn } from "node:child_process";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { homedir } from "node:os";
import { join } from "node:path";

const OAPI_CODEGEN = "github.com/oapi-codegen/oapi-codegen/v2/cmd/oapi-codegen@v2.9.0";
const OAPI_RUNTIME = "github.com/oapi-codegen/runtime@v1.9.1";

/** Only a command that hangs takes this long. */
const COMMAND_TIMEOUT_MS = 900_000;

export const HERE: string = import.meta.dirname;

export type Variables = Readonly<Record<string, string>>;

/** Returns the standard output. Rejects with all output if the command fails. */
export async function run(
  cwd: string,
  command: readonly string[],
  variables: Variables = {},
): Promise<string> {
  const [file = "", ...args] = command;
  const env = { ...process.env, ...variables };
  const child = spawn(file, args, {
    cwd,
    env,
    signal: AbortSignal.timeout(COMMAND_TIMEOUT_MS),
    stdio: ["ignore", "pipe", "pipe"],
  });
  const output = { stdout: "", stderr: "" };
  for (const name of ["stdout", "stderr"] as const) {
    child[name].setEncoding("utf8").on("data", (chunk: string) => (output[name] += chunk));
  }
  const [code] = await once(child, "close");
  if (code !== 0) {
    throw new Error(`${command.join(" ")} failed:\n${output.stdout}${output.stderr}`);
  }
  return output.stdout;
}

/** Returns a folder for these versions, and fills it unless an earlier run has completed it. */
async function installOnce(versions: string, install: (folder: string) => Promise<unknown>): Promise<string> {
  const id = createHash("sha256").update(versions).digest("hex").slice(0, 12);
  const folder = join(
    process.env.XDG_CACHE_HOME || join(homedir(), ".cache"),
    "onecount",
    `api-clients-${id}`,
  );
  const marker = join(folder, "installed");
  if (existsSync(marker)) {
    return folder;
  }
  mkdirSync(folder, { recursive: true });
  await install(folder);
  writeFileSync(marker, versions);
  return folder;
}

/** Returns the folder of the virtual environment's programs. */
export async function installPythonTools(): Promise<string> {
  const requirements = join(HERE, "requirements.txt");
  const folder = await installOnce(readFileSync(requirements, "utf8"), async (cwd) => {
    await run(cwd, ["python3", "-m", "venv", "--clear", "venv"]);
    await run(cwd, [join(cwd, "venv/bin/pip"), "install", "--quiet", "--no-compile", "-r", requirements]);
  });
  return join(folder, "venv/bin");
}

/** Makes `project` a Go module with the generated client's dependencies. Returns the path of the generator. */
export async function installGoTools(project: string): Promise<string> {
  const folder = await installOnce(OAPI_CODEGEN, (cwd) =>
    run(cwd, ["go", "install", OAPI_CODEGEN], { GOBIN: cwd }),
  );
  await run(project, ["go", "mod", "init", "example"]);
  await run(project, ["go", "get", OAPI_RUNTIME]);
  return join(folder, "oapi-codegen");
}
