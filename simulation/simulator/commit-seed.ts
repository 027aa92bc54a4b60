/**
 * Derives a seed from the commit. Each commit then tests different worlds, and the same commit always tests the same
 * ones.
 */
import { execFileSync } from "node:child_process";

/** The number of hex digits that are taken from the hash. With seven, the following seeds still fit into 32 bits. */
const DIGITS = 7;

export const getCommitSeed = (hash: string): number => Number.parseInt(hash.slice(0, DIGITS), 16);

/** Returns the hash of the checked-out commit, or `undefined` outside a Git repository. */
export function readCommitHash(): string | undefined {
  try {
    return execFileSync("git", ["rev-parse", "HEAD"], {
      cwd: import.meta.dirname,
      encoding: "utf8",
      stdio: ["ignore", "pipe", "ignore"],
    }).trim();
  } catch {
    return undefined;
  }
}
