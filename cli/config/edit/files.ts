/** Reads a project's files, and writes a set of changes all or nothing. */
import {
  accessSync,
  chmodSync,
  chownSync,
  constants,
  existsSync,
  lstatSync,
  mkdirSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { dirname } from "node:path";
import { fail, getErrorMessage } from "../../terminal/run.ts";
import { readUtf8 } from "../text.ts";

/** A file's current text and its new text. */
export interface FileChange {
  readonly file: string;
  /** `undefined` if the file does not exist yet. */
  readonly before: string | undefined;
  readonly after: string;
  /** The names of the added secrets, whose values must not appear on the screen or in a log. */
  readonly secrets?: readonly string[];
}

/** Returns a file's text without its byte-order mark, or `undefined` if the file does not exist. */
export const readTextIfExists = (file: string): string | undefined =>
  existsSync(file) ? readUtf8(file) : undefined;

const BOM = "\ufeff";
const hasBom = (bytes: Buffer): boolean => bytes.toString("utf8", 0, 3) === BOM;

/**
 * Writes all changes. If one fails, restores every file and exits with a one-line error.
 * @returns a function that restores every file
 */
export function writeChanges(changes: readonly FileChange[]): () => void {
  const undoSteps: (() => void)[] = [];
  const undo = (): void => {
    for (const step of undoSteps.splice(0).reverse()) {
      step();
    }
  };
  let currentPath = "";
  try {
    // Everything that can be refused happens before the first file is replaced.
    const commits = changes.map((change) => {
      currentPath = change.file;
      return { file: change.file, commit: stageFile(change, undoSteps) };
    });
    for (const { file, commit } of commits) {
      currentPath = file;
      commit();
    }
  } catch (error) {
    undo();
    fail(`cannot write ${currentPath}: ${getErrorMessage(error)}. Nothing was changed.`);
  }
  return undo;
}

/**
 * Writes the new text to a temporary file next to the target, with the target's owner and permissions. Each
 * step is recorded in `undoSteps` before the next one can fail.
 * @returns a function that replaces the target
 */
function stageFile({ file, before, after, secrets }: FileChange, undoSteps: (() => void)[]): () => void {
  const writeTemporary = (target: string, text: string, mode: number): string => {
    const path = `${target}.onecount-${process.pid}`;
    undoSteps.push(() => rmSync(path, { force: true }));
    writeFileSync(path, text, { flag: "wx", mode });
    return path;
  };
  if (before === undefined) {
    if (lstatSync(file, { throwIfNoEntry: false }) !== undefined) {
      throw new Error("it already exists");
    }
    const folder = mkdirSync(dirname(file), { recursive: true });
    if (folder !== undefined) {
      undoSteps.push(() => rmSync(folder, { recursive: true, force: true }));
    }
    const temporary = writeTemporary(file, after, secrets === undefined ? 0o666 : 0o600);
    return () => {
      renameSync(temporary, file);
      undoSteps.push(() => rmSync(file, { force: true }));
    };
  }
  // Edit the target of a symbolic link, so that the link is preserved.
  const target = realpathSync(file);
  accessSync(target, constants.W_OK);
  const old = readFileSync(target);
  const bom = hasBom(old) ? BOM : "";
  if (old.toString("utf8") !== bom + before) {
    throw new Error("another program has changed it");
  }
  const { mode, uid, gid } = statSync(target);
  // The text may contain secrets, so the file is private until it has the target's owner.
  const temporary = writeTemporary(target, bom + after, 0o600);
  const written = statSync(temporary);
  if (written.uid !== uid || written.gid !== gid) {
    chownSync(temporary, uid, gid);
  }
  chmodSync(temporary, mode);
  return () => {
    renameSync(temporary, target);
    undoSteps.push(() => writeFileSync(target, old));
  };
}
