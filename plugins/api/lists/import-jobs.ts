/** The work that the entries of an import are turned into. */

import type { CommandAction } from "../../../shared/protocol/commands.ts";
import type { ImportFailure } from "../../../shared/protocol/list-entries.ts";
import type { NetworkCommand } from "../../../shared/protocol/network-bans.ts";
import type { Rule } from "../../../shared/rules/rule.ts";
import type { NamedKey } from "../../../worker/engine/owners/named-key.ts";
import type { Call, Scope } from "../../../worker/operations/call.ts";
import type { ListSource } from "../../../worker/operations/commands/lists.ts";
import type { Counter } from "../../../worker/operations/counter.ts";
import type { CallAccount } from "./credit-accounts.ts";
import type { ExportedBalance } from "./credit-import.ts";

export type Position = Pick<ImportFailure, "list" | "index">;

/**
 * One command to one owner. An entry has several if its key is ambiguous, or if its rule's plans have
 * separate counters.
 */
export interface Job {
  readonly position: Position;
  readonly rule: Rule;
  readonly key: NamedKey;
  readonly client: Counter;
  /** True if the entry was exported under another hash than its key has now. */
  readonly isMoved: boolean;
  readonly action: CommandAction;
  readonly note: string | undefined;
}

/** A site-wide ban under an earlier secret, which an import replaces. */
export interface Retirement {
  readonly secret: Uint32Array;
  readonly lift: NetworkCommand;
}

export interface NetworkJob {
  readonly position: Position;
  readonly command: NetworkCommand;
  readonly retirement?: Retirement | undefined;
  readonly note: string | undefined;
}

export type BalanceJob = ExportedBalance & { readonly position: Position; readonly client: Call };

export interface Importer extends Omit<ListSource, "counters" | "hasSiteBans">, Scope {
  readonly call: CallAccount;
  /** The author of entries that name none. */
  readonly by: string;
}

export type AddFailure = (position: Position, error: unknown) => void;
