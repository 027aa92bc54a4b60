/** Creates files in temporary folders, and captures the output of CLI commands. */
import { mkdirSync, mkdtempSync, realpathSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { afterAll, onTestFinished, vi } from "vitest";

/** Text, bytes, or a value that is written as JSON. */
type Content = string | object;
export type Files = Readonly<Record<string, Content>>;

const createFolder = (): string => realpathSync(mkdtempSync(join(tmpdir(), "onecount-test-")));

/** Changes the working directory to an empty temporary folder until the test ends. */
export function enterProject(): void {
  const [before, folder] = [process.cwd(), createFolder()];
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

/** Creates a temporary folder for all tests of a file. `file` writes a file into it, and returns the path. */
export function createTempFolder(): { folder: string; file(name: string, content: Content): string } {
  const folder = createFolder();
  afterAll(() => rmSync(folder, { recursive: true }));
  const file = (name: string, content: Content): string => {
    write({ [join(folder, name)]: content });
    return join(folder, name);
  };
  return { folder, file };
}

/**
 * Captures the output and the exit code of a command. Commands run in this process, because starting a process for
 * each would be too slow.
 */
export class CommandOutput {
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

  finish(status: number): this {
    vi.restoreAllMocks();
    this.status = status;
    return this;
  }

  /** Records an error in the way that `runCli` prints it. */
  fail(error: unknown): this {
    this.finish(1);
    if (!(error instanceof Error && "exitCode" in error)) {
      throw error;
    }
    this.stderr += `onecount: ${error.message}\n`;
    return this;
  }
}
