import type { Accounts, OwnerEffects } from "../../shared/owner/accounts.ts";
import type { Command } from "../../shared/protocol/commands.ts";
import type { EpochMs } from "../../shared/time.ts";
import type { AccountsWrapper } from "../plugin.ts";

export type AccountRef = Pick<Command, "rule" | "key"> & Partial<Pick<Command, "action">>;

/** The owner's accounts, and its access to their rows. */
export interface OwnerStore {
  readonly accounts: Accounts;
  /** `undefined` without the usage plug-in. */
  readonly extended: AccountsWrapper | undefined;
  load(clients: readonly AccountRef[]): void;
  readRow(name: string): unknown;
  /** Writes the changed rows, and then sends the replies and announcements. */
  apply(effects: OwnerEffects, now: EpochMs): Promise<void>;
}
