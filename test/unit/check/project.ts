/** Projects in folders of their own, and the rules check in them. */
import { mkdirSync, mkdtempSync, realpathSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { onTestFinished, vi } from "vitest";
import { checkRules } from "../../../package/check/command.ts";

export const BINDINGS = [
  { name: "KEY_OWNER", class_name: "KeyOwner" },
  { name: "REGION_HUB", class_name: "RegionHub" },
];
export const MIGRATIONS = [{ tag: "v1", new_sqlite_classes: ["KeyOwner", "RegionHub"] }];
/** Both, as a wrangler.toml begins with them. */
export const OBJECTS_TOML = `
[[durable_objects.bindings]]
name = "KEY_OWNER"
class_name = "KeyOwner"
[[durable_objects.bindings]]
name = "REGION_HUB"
class_name = "RegionHub"
[[migrations]]
tag = "v1"
new_sqlite_classes = ["KeyOwner", "RegionHub"]
`;

/** Files by their names: text, bytes, or a value that is written as JSON. */
export type Files = Readonly<Record<string, string | object>>;

/** Makes an empty folder the current one until the test ends. */
export function enterProject(): void {
  const [before, folder] = [process.cwd(), realpathSync(mkdtempSync(join(tmpdir(), "onecount-check-")))];
  process.chdir(folder);
  onTestFinished(() => {
    process.chdir(before);
    rmSync(folder, { recursive: true });
  });
}

export function write(files: Files): void {
  for (const [name, content] of Object.entries(files)) {
    mkdirSync(dirname(name), { recursive: true });
    const isValue = typeof content !== "string" && !(content instanceof Uint8Array);
    writeFileSync(name, isValue ? JSON.stringify(content) : content);
  }
}

/** Writes files and runs the command, in this process: there are too many runs to start one for each. */
export function check(files: Files = {}, ...args: string[]) {
  write(files);
  const ran = { status: 1, stdout: "", stderr: "" };
  vi.spyOn(console, "log").mockImplementation((text: string) => {
    ran.stdout += `${text}\n`;
  });
  vi.spyOn(console, "error").mockImplementation((text: string) => {
    ran.stderr += `${text}\n`;
  });
  try {
    ran.status = checkRules(args, "onecount check");
  } catch (error) {
    if (!(error instanceof Error && "exitCode" in error)) throw error;
    ran.stderr += `onecount: ${error.message}\n`;
  } finally {
    vi.restoreAllMocks();
  }
  return ran;
}
