import { relative, resolve } from "node:path";
import { type FileChange, readTextIfExists } from "../config/edit/files.ts";

/** The project's files as they will be after the planned changes. It keeps one change for each file. */
export class Draft {
  readonly #changes: Map<string, FileChange>;

  constructor(changes: readonly FileChange[]) {
    this.#changes = new Map(changes.map((change) => [resolve(change.file), change]));
  }

  get changes(): readonly FileChange[] {
    return [...this.#changes.values()];
  }

  read(file: string): string | undefined {
    return this.#changes.get(resolve(file))?.after ?? readTextIfExists(file);
  }

  write(file: string, after: string, secrets: readonly string[] = []): void {
    const before = this.read(file);
    if (after === before) {
      return;
    }
    const earlier: FileChange = this.#changes.get(resolve(file)) ?? {
      file: relative("", file),
      before,
      after,
    };
    const all = [...(earlier.secrets ?? []), ...secrets];
    this.#changes.set(resolve(file), { ...earlier, after, ...(all.length > 0 && { secrets: all }) });
  }
}
