/** Files in folders of their own, and commands that run there. */
import { mkdirSync, mkdtempSync, realpathSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { afterAll, onTestFinished, vi } from "vitest";

/** Text, bytes, or a value that is written as JSON. */
type Content = string | object;
export type Files = Readonly<Record<string, Content>>;

const newFolder = (): string => realpathSync(mkdtempSync(join(tmpdir(), "onecount-test-")));

/** Makes an empty folder the current one until the test ends. */
export function enterProject(): void {
  const [before, folder] = [process.cwd(), newFolder()];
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

/** A folder for all tests of a file. `file` writes into it, and returns the path. */
export function scratch(): { folder: string; file(name: string, content: Content): string } {
  const folder = newFolder();
  afterAll(() => rmSync(folder, { recursive: true }));
  const file = (name: string, content: Content): string => {
    write({ [join(folder, name)]: content });
    return join(folder, name);
  };
  return { folder, file };
}

/** What a command prints, and its exit code. Commands run in this process: there are too many runs to start one for each. */
export class Ran {
  status = 1;
  stdout = "";
  stderr = "";

  constructor() {
    vi.spyOn(console, "log").mockImplementation((text: string) => {
      this.stdout += `${text}\n`;
    });
    vi.spyOn(console, "error").mockImplementation((text: string) => {
      this.stderr += `${text}\n`;
    });
  }

  ended(status: number): this {
    vi.restoreAllMocks();
    this.status = status;
    return this;
  }

  /** Says what `runCli` would. */
  failed(error: unknown): this {
    this.ended(1);
    if (!(error instanceof Error && "exitCode" in error)) throw error;
    this.stderr += `onecount: ${error.message}\n`;
    return this;
  }
}
