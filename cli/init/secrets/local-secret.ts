/** Generates a secret for `wrangler dev`, in a file that git ignores. */
import { spawnSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { existsSync } from "node:fs";
import { basename, join, relative } from "node:path";
import { type FileChange, readTextIfExists } from "../../config/edit/files.ts";
import { detectLineEnding } from "../../config/edit/layout.ts";
import { listEntries } from "../../config/project-files.ts";
import { findUploadingScript } from "./uploads.ts";

/** Wrangler reads `.dev.vars` if it exists. Otherwise it merges `.env`, `.env.local` and those of the environment. */
const DEV_VARS = ".dev.vars";
const DOT_ENV: readonly string[] = [".env.local", ".env"];

export interface SecretPlan {
  readonly changes: readonly FileChange[];
  /** The file that has or gets the secret. */
  readonly file?: string;
  /** The reason why no secret is written, if that needs explaining. */
  readonly note?: string;
}

/**
 * @param folder the directory of the configuration file
 * @param root the project's root directory, which always exists (`folder` may not exist yet)
 */
export function planLocalSecret(
  variable: string,
  folder: string,
  root: string,
  read: typeof readTextIfExists,
): SecretPlan {
  const exists = (name: string): boolean => existsSync(join(folder, name));
  const dotEnv = DOT_ENV.filter(exists);
  const loadedFiles = exists(DEV_VARS) ? [DEV_VARS] : dotEnv;
  const existing = loadedFiles
    .map((name) => join(folder, name))
    .find((file) => setsVariable(read(file) ?? "", variable));
  if (existing !== undefined) {
    return { changes: [], file: existing };
  }
  // A new `.dev.vars` would also hide the files of environments, such as `.env.staging`.
  const usesDotEnv = !exists(DEV_VARS) && listEntries(folder).some(({ name }) => /^\.env(?:\.|$)/.test(name));
  // `.env` is often committed. Unless git ignores it, use `.env.local`, which is meant for uncommitted
  // values.
  const [name = ""] = usesDotEnv
    ? [dotEnv.find((candidate) => isIgnored(root, join(relative(root, folder), candidate))) ?? ".env.local"]
    : [DEV_VARS];
  if (isCommitted(root, join(relative(root, folder), name))) {
    return {
      changes: [],
      note: `${name} is tracked by git, so no ${variable} was added to it. To untrack it, run: git rm --cached ${name}`,
    };
  }

  const file = join(folder, name);
  const script = findUploadingScript(file);
  if (script !== undefined) {
    return {
      changes: [],
      note: `No local ${variable} was written, because the script "${script}" uploads ${name}, and would replace the deployed one. Pass one to wrangler dev with --var ${variable}:VALUE. Or let that script upload another file, and run init again.`,
    };
  }

  const secret = randomBytes(32).toString("hex");
  const before = read(file);
  const change = { file, before, after: appendLine(before, `${variable}=${secret}`), secrets: [variable] };
  return { file, changes: [change, ...planGitignore(root, join(relative(root, folder), name))] };
}

const setsVariable = (text: string, name: string): boolean =>
  new RegExp(`^\\s*(?:export\\s+)?${name}\\s*[=:]`, "m").test(text);

/**
 * Runs a git command whose exit code means yes or no. Returns `undefined` if git is missing or the directory
 * is not in a repository.
 */
export function queryGit(folder: string, ...args: string[]): boolean | undefined {
  const { status } = spawnSync("git", args, { cwd: folder || ".", stdio: "ignore" });
  return status === 0 ? true : status === 1 ? false : undefined;
}

const isCommitted = (root: string, file: string): boolean =>
  queryGit(root, "ls-files", "--error-unmatch", "--", file) === true;

const GITIGNORE = ".gitignore";
/** The first lines of a `.gitignore` that `init` creates. */
const NEW_GITIGNORE: string = "node_modules\n.wrangler\n";

/**
 * Asks git whether it ignores the file. Outside a repository, reads `.gitignore` instead, which may exist
 * before the repository does.
 */
function isIgnored(root: string, file: string): boolean {
  const gitResult = queryGit(root, "check-ignore", "--quiet", "--", file);
  if (gitResult !== undefined) {
    return gitResult;
  }
  const lines = (readTextIfExists(join(root, GITIGNORE)) ?? "").split(/\r?\n/).map((line) => line.trim());
  const name = basename(file);
  return [name, `${name}*`, ".env*"].some(
    (line) => lines.includes(line) && name.startsWith(line.replace("*", "")),
  );
}

function planGitignore(root: string, file: string): readonly FileChange[] {
  if (isIgnored(root, file)) {
    return [];
  }
  const gitignore = join(root, GITIGNORE);
  const before = readTextIfExists(gitignore);
  const name = basename(file);
  return [
    {
      file: gitignore,
      before,
      after: appendLine(before ?? NEW_GITIGNORE, name === DEV_VARS ? `${name}*` : name),
    },
  ];
}

/** A project that `init` creates gets a `.gitignore`, unless it has one or git already ignores its local secrets. */
export const planNewGitignore = (): readonly FileChange[] =>
  existsSync(GITIGNORE) ? [] : planGitignore("", DEV_VARS);

/** Appends a line to a text. If the text has no final newline, neither has the result. */
export function appendLine(text: string | undefined, line: string): string {
  if (text === undefined || text === "") {
    return `${line}\n`;
  }
  const lineEnd = detectLineEnding(text);
  return text.endsWith("\n") ? text + line + lineEnd : text + lineEnd + line;
}
