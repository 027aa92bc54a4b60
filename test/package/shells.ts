/** The shells in which the printed commands and those of the pages for newcomers must work. */
import { spawnSync } from "node:child_process";

/** Returns the command line that runs a script, and stops at its first failure. */
export type Shell = (script: string) => [program: string, ...args: string[]];

const POWERSHELL_STRICT = "$ErrorActionPreference = 'Stop'; $PSNativeCommandUseErrorActionPreference = $true";

export const bash: Shell = (script) => ["bash", "--norc", "-ec", script];
const zsh: Shell = (script) => ["zsh", "-fec", script];
const powershell: Shell = (script) => [
  "env",
  "POWERSHELL_TELEMETRY_OPTOUT=1",
  "POWERSHELL_UPDATECHECK=Off",
  "pwsh",
  "-NoProfile",
  "-NonInteractive",
  "-Command",
  `${POWERSHELL_STRICT}\n${script}`,
];

/** `.ci/run` installs the shells. A test skips itself without its shell, and fails if the shell does not start. */
export const SHELLS = Object.entries({ bash, zsh, pwsh: powershell }).map(([name, shell]) => ({
  name,
  shell,
  isInstalled: spawnSync("sh", ["-c", `command -v ${name}`]).status === 0,
}));
