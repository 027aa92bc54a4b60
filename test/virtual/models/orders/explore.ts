/** Runs processes against real accounts, in every order of their calls, and with one call failing at any point. */
import { vi } from "vitest";
import { Mover } from "../../../../coordinator/owner/mover.ts";
import type { Account } from "../../../../shared/owner/account.ts";
import { Accounts, getAccountName } from "../../../../shared/owner/accounts.ts";
import { getTraits } from "../../../../shared/owner/commands/table.ts";
import { decodeRow } from "../../../../shared/owner/row.ts";
import { decodeCommand } from "../../../../shared/protocol/command-schema.ts";
import {
  type Command,
  type CommandAction,
  type CommandReply,
  encodeCommand,
  encodeCommandReply,
  type ResultReply,
} from "../../../../shared/protocol/commands.ts";
import type { Place } from "../../../../shared/protocol/move.ts";
import { buildLimitFields } from "../../../../shared/rules/policy.ts";
import type { Rule } from "../../../../shared/rules/rule.ts";
import { getWindowAlignment } from "../../../../shared/rules/window-alignment.ts";
import { epochMs } from "../../../../shared/time.ts";

export const NOW = epochMs(Date.UTC(2027, 0, 5));

/** Executes a command at another owner, or fails. */
type Network = (key: string, frame: Uint8Array) => Promise<Outcome>;

/** An account's row. Equal rows are the same object. */
interface Stored {
  readonly id: number;
  readonly row: Uint8Array | undefined;
  readonly account: Account | undefined;
}

const EMPTY: Stored = { id: 0, row: undefined, account: undefined };
const storedByRow = new Map<string, Stored>();

function intern(row: Uint8Array): Stored {
  const text = row.toBase64();
  return storedByRow.getOrInsertComputed(text, () => ({
    id: storedByRow.size + 1,
    row,
    account: decodeRow(row),
  }));
}

interface Outcome {
  readonly after: Stored;
  readonly reply: CommandReply;
  readonly frame: Uint8Array;
  /** Equal replies have the same number. */
  readonly replyId: number;
}

/** Each call loads the account from its row, as after a restart. */
function execute(before: Stored, command: Command): Outcome {
  const name = getAccountName(command);
  const accounts = new Accounts();
  accounts.load(name, before.row);

  // The epoch would make every state a new one.
  Object.assign(accounts.get(name) ?? {}, { epoch: 1, executed: undefined });
  const { reply, rows } = accounts.executeCommand(command, NOW);
  const row = rows.get(name);
  const described = "result" in reply && getTraits(command.action).describe?.(accounts.get(name), NOW);
  const whole = { ...reply, ...described };
  const frame = encodeCommandReply(whole);
  const replyId = replyIds.getOrInsertComputed(frame.toBase64(), () => replyIds.size);
  return { after: row === undefined ? before : intern(row), reply: whole, frame, replyId };
}

/** Each order is replayed from the start, so nearly all calls have been made before. */
const outcomes = new Map<string, Outcome>();
const replyIds = new Map<string, number>();

/** The owners of one client. */
export class Owners {
  readonly #stored = new Map<string, Stored>();
  readonly #rules: readonly Rule[];

  constructor(rules: readonly Rule[]) {
    this.#rules = rules;
  }

  /** The record of this call expires at once, because no call is retried. */
  buildCommand({ version, hash }: Place, action: CommandAction): Command {
    const rule = this.#rules.find((one) => one.ruleId === version) as Rule;
    const fields = buildLimitFields(rule, getWindowAlignment(rule, 0, NOW), "stored");
    return { ...fields, key: hash, action, call: { id: "0".repeat(16), sentAt: epochMs(1) } };
  }

  receive(key: string, frame: Uint8Array): Outcome {
    const before = this.#stored.get(key) ?? EMPTY;
    const decode = () => (decodeCommand(frame) as { value: Command }).value;
    const outcome = outcomes.getOrInsertComputed(`${before.id} ${frame.toBase64()}`, () =>
      execute(before, decode()),
    );
    this.#stored.set(key, outcome.after);
    return outcome;
  }

  execute = (command: Command): CommandReply => this.receive(command.key, encodeCommand(command)).reply;

  /** Executes a command on what is stored at the address, even if the account has left. */
  run = (place: Place, action: CommandAction) =>
    this.execute(this.buildCommand(place, action)) as ResultReply;

  read = ({ hash }: Pick<Place, "hash">): Account | undefined => this.#stored.get(hash)?.account;

  getState = ({ hash }: Place): number => (this.#stored.get(hash) ?? EMPTY).id;

  /** Returns an owner's view of the others. By default, its calls take effect at once. */
  connect(network: Network = async (key, frame) => this.receive(key, frame)) {
    const getKey = (name: string) => name.split(".")[1] as string;
    const getByName = (name: string) => ({
      command: async (frame: Uint8Array) => (await network(getKey(name), frame)).frame,
    });
    const env = { KEY_OWNER: { getByName } };
    const store = {
      load() {},
      accounts: { get: (name: string) => this.read({ hash: getKey(name) }) },
    };
    const mover = new Mover({ waitUntil() {} } as never, env as never, store as never, this.execute);

    return {
      /** Fetches the account to `place`, and then executes the action there, as an owner does. */
      gather: async (
        place: Place,
        sources: readonly (Place & { retires?: boolean })[],
        next?: CommandAction,
      ) => {
        const action = { kind: "gather", place, sources } as const;
        const own = this.buildCommand(place, action);
        const { error } = await mover.gather(own, action, false);
        if (error !== undefined || !(await mover.recall(own, false))) {
          throw new Error("lost-account");
        }
        return next && this.run(place, next);
      },
      call: async (place: Place, action: CommandAction) =>
        (await network(place.hash, encodeCommand(this.buildCommand(place, action)))).reply as ResultReply,
    };
  }
}

export type Connection = ReturnType<Owners["connect"]>;

export interface World {
  readonly rules: readonly Rule[];
  readonly addresses: readonly Place[];
  setUp(owners: Owners): unknown;
  readonly processes: readonly ((connection: Connection) => Promise<unknown>)[];
  /** Checks every state. */
  always?(owners: Owners, succeeded: readonly boolean[]): void;
  /** Checks the states in which all processes have ended. */
  finally(owners: Owners, succeeded: readonly boolean[]): Promise<void>;
}

type Move = readonly [process: number, outcome: "reply" | "lost-call" | "lost-reply"];

/** The processes only wait for each other's promises, so this lets each run until its next call. */
const settle = () => new Promise((resolve) => setImmediate(resolve));

async function replay(world: World, moves: readonly Move[]) {
  vi.clearAllTimers();
  const owners = new Owners(world.rules);
  await world.setUp(owners);
  const pending = world.processes.map((): ((outcome: Move[1]) => void)[] => []);
  const histories = world.processes.map(() => "");
  const succeeded = world.processes.map(() => false);

  for (const [index, run] of world.processes.entries()) {
    const network: Network = (key, frame) =>
      new Promise((resolve, reject) => {
        pending[index]?.push((outcome) => {
          const reply = outcome === "lost-call" ? undefined : owners.receive(key, frame);
          histories[index] += outcome === "reply" ? ` ${reply?.replyId}` : " failed";
          return reply && outcome === "reply" ? resolve(reply) : reject(new Error(outcome));
        });
      });
    run(owners.connect(network)).then(
      () => {
        succeeded[index] = true;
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
  const ready = pending.flatMap((calls, index) => (calls.length > 0 ? index : []));
  const progress = histories.map((history, index) => (ready.includes(index) ? history : succeeded[index]));
  const hasFailed = moves.some(([, outcome]) => outcome !== "reply");
  return {
    owners,
    succeeded,
    ready,
    hasFailed,
    state: [hasFailed, ...progress, ...world.addresses.map(owners.getState)].join(),
  };
}

/** Returns the number of different states. An error names the moves that have led to it. The timers must be fake. */
export async function explore(world: World): Promise<number> {
  const seen = new Set<string>();
  const paths: (readonly Move[])[] = [[]];
  for (let moves = paths.pop(); moves !== undefined; moves = paths.pop()) {
    const { owners, succeeded, state, ready, hasFailed } = await replay(world, moves);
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

    const possible = hasFailed ? (["reply"] as const) : (["reply", "lost-call", "lost-reply"] as const);
    for (const index of ready) {
      paths.push(...possible.map((outcome): readonly Move[] => [...moves, [index, outcome]]));
    }
  }
  return seen.size;
}
