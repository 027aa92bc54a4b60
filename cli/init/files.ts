/** Reads a project's files, and writes a set of changes all or nothing. */
import {
  accessSync,
  chmodSync,
  chownSync,
  constants,
  existsSync,
  mkdirSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { dirname } from "node:path";
import { readUtf8 } from "../check/text.ts";
import { fail, getErrorMessage } from "../terminal/run.ts";

/** A file's current text and its new text. */
export interface FileChange {
  readonly file: string;
  /** `undefined` if the file does not exist yet. */
  readonly before: string | undefined;
  readonly after: string;
  /** A secret in the new text that must not appear on the screen or in a log. */
  readonly secret?: string;
}

/** Returns a file's text without its byte-order mark, or `undefined` if the file does not exist. */
export const readTextIfExists = (file: string): string | undefined =>
  existsSync(file) ? readUtf8(file) : undefined;

const BOM = "\ufeff";
const hasBom = (bytes: Buffer): boolean => bytes.toString("utf8", 0, 3) === BOM;

/**
 * A change that has been written to the temporary file `fresh`, but not yet renamed to `target`. `old` is the
 * previous content, for rollback.
 */
interface StagedFile {
  readonly target: string;
  readonly fresh: string;
  readonly old: Buffer | undefined;
  /** The outermost directory that was created for the file, if any. */
  readonly folder: string | undefined;
}

/** Writes all changes. If one fails, restores every file and exits with a one-line error. */
export function writeChanges(changes: readonly FileChange[]): void {
  const staged: StagedFile[] = [];
  const committed: StagedFile[] = [];
  let currentPath = "";
  try {
    for (const change of changes) {
      currentPath = change.file;
      staged.push(stageFile(change));
    }
    for (const stagedFile of staged) {
      currentPath = stagedFile.target;
      renameSync(stagedFile.fresh, stagedFile.target);
      committed.push(stagedFile);
    }
  } catch (error) {
    for (const { target, old } of committed)
      if (old === undefined) rmSync(target, { force: true });
      else writeFileSync(target, old);
    for (const { folder } of staged)
      if (folder !== undefined) rmSync(folder, { recursive: true, force: true });
    fail(`cannot write ${currentPath}: ${getErrorMessage(error)}; nothing is changed`);
  } finally {
    for (const { fresh } of staged) rmSync(fresh, { force: true });
  }
}

/** Writes the new text to a temporary file next to the target, with the target's owner and permissions. */
function stageFile({ file, before, after, secret }: FileChange): StagedFile {
  if (before === undefined) {
    if (existsSync(file)) throw new Error("it was made meanwhile");
    const folder = mkdirSync(dirname(file), { recursive: true });
    const tempPath = getTempPath(file);
    writeFileSync(tempPath, after, { flag: "wx", mode: secret === undefined ? 0o666 : 0o600 });
    return { target: file, fresh: tempPath, old: undefined, folder };
  }
  // Edit the target of a symbolic link, so that the link is preserved.
  const target = realpathSync(file);
  accessSync(target, constants.W_OK);
  const old = readFileSync(target);
  const bom = hasBom(old) ? BOM : "";
  if (old.toString("utf8") !== bom + before) throw new Error("it was changed meanwhile");
  const { mode, uid, gid } = statSync(target);
  const tempPath = getTempPath(target);
  writeFileSync(tempPath, bom + after, { flag: "wx" });
  const tempStats = statSync(tempPath);
  if (tempStats.uid !== uid || tempStats.gid !== gid) chownSync(tempPath, uid, gid);
  chmodSync(tempPath, mode);
  return { target, fresh: tempPath, old, folder: undefined };
}

const getTempPath = (file: string): string => `${file}.onecount-${process.pid}`;
