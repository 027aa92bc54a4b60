/** A client's account in one group, as an isolate calls it. */
import type { Env } from "../../../platform/env.ts";
import type { CommandAction, CommandResult } from "../../../shared/protocol/commands.ts";
import type { AccountAddress, SharedEntries } from "../../../shared/protocol/entries.ts";
import type { TransferStatus } from "../../../shared/protocol/transfer.ts";
import type { Rule } from "../../../shared/rules/rule.ts";
import { callOwner } from "../owners/command.ts";
import { type NamedKey, parseKeyHash } from "../owners/named-key.ts";
import type { WaitUntilContext } from "../owners/wait-until.ts";

export interface RemoteAccount<Address extends AccountAddress = AccountAddress> {
  readonly address: Address;
  /** Today's rule, with the id and the owners of the account's group. */
  readonly rule: Rule;
  /** Throws as `callOwner` does. */
  call(action: CommandAction): ReturnType<typeof callOwner>;
}

/** An account's reply to `share`. */
export interface SharedAccount {
  readonly result: CommandResult;
  readonly entries: SharedEntries;
  readonly transfer: TransferStatus;
}

/** The account keeps its own policy, because the commands state none. Its window may differ from the rule's. */
export function openAccount<Address extends AccountAddress>(
  env: Env,
  current: Rule,
  address: Address,
  ctx: WaitUntilContext | undefined,
  named?: Pick<NamedKey, "label">,
): RemoteAccount<Address> {
  const rule = { ...current, ruleId: address.version, owners: address.owners };
  const key = { ...parseKeyHash(address.hash), ...named, limit: "stored" } as const;
  return { address, rule, call: (action) => callOwner(env, rule, key, action, ctx) };
}

export const share = (account: RemoteAccount): Promise<SharedAccount> =>
  account.call({ kind: "share" }) as Promise<SharedAccount>;
