/**
 * A mutant is a deliberate bug that breaks an invariant of the protocol, together with the checkers that must catch it.
 * It edits the production core. If the bug belongs in the platform code around the core, it edits the simulator's
 * version of that code.
 */
import { join } from "node:path/posix";
import type { Fault } from "../../../simulation/simulator/faults.ts";

export interface Edit {
  /** The path, relative to the project's root. */
  readonly file: string;
  /** The text to replace. It must occur exactly once in the file. */
  readonly find: string;
  readonly replace: string;
}

export interface Mutant {
  readonly name: string;
  /** A seed that is known to catch the mutant. It runs before all other seeds. The default is 1. */
  readonly seed?: number;
  /** The invariant of the protocol that the mutant breaks. This is only documentation. */
  readonly trace?: string;
  readonly edits: readonly Edit[];
  /** The checkers that may be the first to report a violation. */
  readonly caughtBy: readonly string[];
  /** The faults that the trials inject. The default is all faults. */
  readonly faults?: readonly Fault[];
  /** With `all`, each trial has a single rule with `exact = true`. With `drawn`, some rules have it. By default, none does. */
  readonly exact?: "all" | "drawn";
  /** Set if rules may have calendar windows. */
  readonly calendar?: "drawn";
  /** Set if rules may claim late, and hubs may shed load. */
  readonly claims?: "drawn";
  /** Set if the trials include temporary rule changes. */
  readonly changes?: "all" | "drawn";
  /** Set to run the limit, billing, credit or period worlds instead of the main worlds. */
  readonly limits?: "only" | "billing" | "credits" | "periods";
}

/** Creates an edit of a file whose path is relative to `shared/`. */
export const edit = (file: string, find: string, replace: string): Edit => ({
  file: join("shared", file),
  find,
  replace,
});
