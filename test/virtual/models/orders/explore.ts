/** Runs processes against real accounts, in every order of their calls, and with one call failing at any point. */
import { Accounts, getAccountName } from "../../../../shared/owner/accounts.ts";
import { getTransferStatus } from "../../../../shared/owner/credits/transfer.ts";
import { describeEntries } from "../../../../shared/owner/entries/share.ts";
import type { Command, CommandAction } from "../../../../shared/protocol/commands.ts";
import type { AccountAddress } from "../../../../shared/protocol/entries.ts";
import { buildLimitFields } from "../../../../shared/rules/policy.ts";
import type { Rule } from "../../../../shared/rules/rule.ts";
import { getWindowAlignment } from "../../../../shared/rules/window-alignment.ts";
import { type EpochMs, epochMs } from "../../../../shared/time.ts";
import type { RemoteAccount, SharedAccount } from "../../../../worker/engine/entries/remote-account.ts";

export const NOW = epochMs(Date.UTC(2027, 0, 5));

export type Open = (address: AccountAddress) => RemoteAccount;

/** An account's row, and its owner's clock. */
interface Stored {
  readonly row: Uint8Array | undefined;
  readonly now: EpochMs;
}

type Reply = SharedAccount;

/** Each call loads the account from its row, as after a restart. */
function execute(
  { row, now: before }: Stored,
  rule: Rule,
  key: string,
  action: CommandAction,
): [Stored, Reply] {
  // A transfer's ID contains its time, so two withdrawals must not happen in the same millisecond.
  const now = epochMs(before + (action.kind === "transfer" && action.step.type === "withdraw" ? 10 : 0));
  const fields = buildLimitFields(rule, getWindowAlignment(rule, 0, NOW), "stored");
  // The record of this call expires at once, because no call is retried.
  const command: Command = { ...fields, key, action, call: { id: "0".repeat(16), sentAt: epochMs(1) } };
  const name = getAccountName(command);
  const accounts = new Accounts();
  accounts.load(name, row);

  const { reply, rows } = accounts.executeCommand(command, now);
  if (!("result" in reply)) {
    throw new Error(`The owner has refused ${action.kind}: ${reply.error}`);
  }
  const account = accounts.get(name);
  const result = { ...reply.result, epoch: Math.min(1, reply.result.epoch) };
  return [
    { row: rows.get(name) ?? row, now },
    { result, entries: describeEntries(account, now), transfer: getTransferStatus(account, now) },
  ];
}

const EMPTY: Stored = { row: undefined, now: NOW };

/** Each order is replayed from the start, so nearly all calls have been made before. */
const outcomes = new Map<Stored, Map<string, [Stored, Reply]>>();
const replyIds = new Map<Reply | string, number>();

/** Returns the same number for equal replies. */
function getReplyId(reply: Reply): number {
  if (!replyIds.has(reply)) {
    const text = JSON.stringify(reply);
    replyIds.set(text, replyIds.get(text) ?? replyIds.size);
    replyIds.set(reply, replyIds.get(text) as number);
  }
  return replyIds.get(reply) as number;
}

/** The owners of one client. */
export class Owners {
  readonly #stored = new Map<string, Stored>();
  readonly #rules: readonly Rule[];

  constructor(rules: readonly Rule[]) {
    this.#rules = rules;
  }

  getRule = ({ version }: AccountAddress) => this.#rules.find((rule) => rule.version === version) as Rule;

  execute(address: AccountAddress, action: CommandAction): Reply {
    const before = this.#stored.get(address.hash) ?? EMPTY;
    const known = outcomes.get(before) ?? new Map<string, [Stored, Reply]>();
    const name = address.hash + JSON.stringify(action);
    const outcome = known.get(name) ?? execute(before, this.getRule(address), address.hash, action);
    outcomes.set(before, known.set(name, outcome));

    const [after, reply] = outcome;
    this.#stored.set(address.hash, after.row === before.row ? before : after);
    return reply;
  }

  read = (address: AccountAddress) => this.execute(address, { kind: "peek", forTransfer: true });

  /** Its calls take effect at once. */
  open: Open = (address) => ({
    address,
    rule: this.getRule(address),
    call: async (action) => this.execute(address, action),
  });
}

export interface World {
  readonly rules: readonly Rule[];
  readonly addresses: readonly AccountAddress[];
  setUp(owners: Owners): unknown;
  readonly processes: readonly ((open: Open) => Promise<unknown>)[];
  /** Checks every state. */
  always?(owners: Owners, succeeded: readonly boolean[]): void;
  /** Checks the states in which all processes have ended. */
  finally(owners: Owners, succeeded: readonly boolean[]): Promise<void>;
}

type Move = readonly [process: number, outcome: "reply" | "lost-call" | "lost-reply"];

/** The processes only wait for each other's promises, so this lets each run until its next call. */
const settle = () => new Promise((resolve) => setImmediate(resolve));

async function replay(world: World, moves: readonly Move[]) {
  const owners = new Owners(world.rules);
  await world.setUp(owners);
  const pending = world.processes.map((): ((outcome: Move[1]) => void)[] => []);
  const histories = world.processes.map(() => "");
  const succeeded = world.processes.map(() => false);

  for (const [index, run] of world.processes.entries()) {
    const open: Open = (address) => ({
      ...owners.open(address),
      call: (action) =>
        new Promise((resolve, reject) => {
          pending[index]?.push((outcome) => {
            const reply = outcome === "lost-call" ? undefined : owners.execute(address, action);
            histories[index] =
              reply && outcome === "reply" ? `${histories[index]} ${getReplyId(reply)}` : "failed";
            return reply && outcome === "reply" ? resolve(reply) : reject(new Error(outcome));
          });
        }),
    });
    run(open).then(
      () => {
        [succeeded[index], histories[index]] = [true, "done"];
      },
      (error) => {
        if (!error.message.startsWith("lost-")) {
          throw error;
        }
      },
    );
  }

  await settle();
  for (const [index, outcome] of moves) {
    pending[index]?.shift()?.(outcome);
    await settle();
  }
  const state = [...histories, ...world.addresses.map(owners.read).map(getReplyId)].join();
  return {
    owners,
    succeeded,
    state,
    ready: pending.flatMap((calls, index) => (calls.length > 0 ? index : [])),
  };
}

/** Returns the number of different states. An error names the moves that have led to it. */
export async function explore(world: World): Promise<number> {
  const seen = new Set<string>();
  const paths: (readonly Move[])[] = [[]];
  for (let moves = paths.pop(); moves !== undefined; moves = paths.pop()) {
    const { owners, succeeded, state, ready } = await replay(world, moves);
    if (seen.has(state)) {
      continue;
    }
    seen.add(state);

    try {
      world.always?.(owners, succeeded);
      if (ready.length === 0) {
        await world.finally(owners, succeeded);
      }
    } catch (cause) {
      throw new Error(`After ${moves.join(" ")}: ${cause}`, { cause });
    }

    const hasFailed = moves.some(([, outcome]) => outcome !== "reply");
    const possible = hasFailed ? (["reply"] as const) : (["reply", "lost-call", "lost-reply"] as const);
    for (const index of ready) {
      paths.push(...possible.map((outcome): readonly Move[] => [...moves, [index, outcome]]));
    }
  }
  return seen.size;
}
