/**
 * Fetches a client's account from the owner of another address. `shared/owner/moves/depart.ts` and `arrive.ts` change the
 * accounts, and `docs/contributing/entries.md` has the design. Any call can fail, and any later fetch repeats it.
 *
 *     source:        depart ─┐            ┌─▶ confirm-move
 *     this owner:            └─▶ arrive ──┘
 */

import type { Env } from "../../platform/env.ts";
import { callWithRetries } from "../../platform/retry.ts";
import { withTimeout } from "../../platform/timer.ts";
import { getParcel } from "../../shared/owner/account.ts";
import { getAccountName } from "../../shared/owner/accounts.ts";
import {
  type ActionByKind,
  COMMAND_TIMEOUT,
  type Command,
  type CommandAction,
  type CommandReply,
  decodeCommandReply,
  encodeCommand,
  getChargeId,
  type KeyValue,
  type ResultReply,
} from "../../shared/protocol/commands.ts";
import { type AccountAddress, NO_ENTRIES } from "../../shared/protocol/entries.ts";
import type { Away, Destination, Parcel, Place } from "../../shared/protocol/move.ts";
import type { RulePolicy } from "../../shared/protocol/policy.ts";
import { getOwnerName } from "../../shared/rules/ids/owner-name.ts";
import { after, type EpochMs, epochMs } from "../../shared/time.ts";
import { CHARGE_KEY_TTL_MAX } from "./charge-keys.ts";
import type { AccountRef, OwnerStore } from "./owner-store.ts";

/** The most calls of `depart` in one fetch. An account that has moved on takes one for each address on its way. */
const HOPS_MAX = 8;

/** A request or an urgent command waits this long for its account. */
const BRIEF_WAIT_MS = 1_000;

type MoveFailure = "cannot-move" | "peer-unreachable";

/** The account stays where it is. */
class MoveError extends Error {
  readonly reason: MoveFailure;

  constructor(reason: MoveFailure) {
    super(reason);
    this.reason = reason;
  }
}

const getFailure = (error: unknown): MoveFailure =>
  error instanceof MoveError ? error.reason : "peer-unreachable";

/** The client at this owner. */
type Client = AccountRef & Pick<Command, "label">;

interface Fetched {
  readonly hasArrived: boolean;
  /** True if the last address has no account. */
  readonly isGone: boolean;
  /** The value of the idempotency key that was asked for, if the first address knows it. */
  readonly charged: KeyValue | undefined;
}

interface FetchOptions {
  readonly retires?: boolean | undefined;
  readonly findsCharge?: string | undefined;
}

export interface Gathered {
  readonly hasArrived?: boolean;
  readonly charged?: KeyValue | undefined;
  readonly error?: MoveFailure;
}

export class Mover {
  /** The fetches of accounts that have left this owner, by their names. Each resolves to false if it has failed. */
  readonly #recalls = new Map<string, { readonly at: number; readonly done: Promise<boolean> }>();
  readonly #ctx: DurableObjectState;
  readonly #env: Env;
  readonly #store: OwnerStore;
  readonly #execute: (command: Command) => CommandReply;

  /** @param execute changes one of this owner's accounts at once */
  constructor(
    ctx: DurableObjectState,
    env: Env,
    store: OwnerStore,
    execute: (command: Command) => CommandReply,
  ) {
    this.#ctx = ctx;
    this.#env = env;
    this.#store = store;
    this.#execute = execute;
  }

  #getAccount(client: AccountRef) {
    this.#store.load([client]);
    return this.#store.accounts.get(getAccountName(client));
  }

  isAway(client: AccountRef): boolean {
    return this.#getAccount(client)?.away !== undefined;
  }

  /**
   * Fetches an account back that has left. Resolves to false if it is still away. A caller that goes on without another wait
   * finds the account here.
   */
  async recall(client: Client, isBrief: boolean): Promise<boolean> {
    const name = getAccountName(client);
    const away = this.#getAccount(client)?.away;
    if (away === undefined) {
      return true;
    }

    let recall = this.#recalls.get(name);
    if (recall === undefined) {
      const done = this.#fetchBack(client, away).then(
        () => true,
        () => false,
      );
      recall = { at: Date.now(), done: done.finally(() => this.#recalls.delete(name)) };
      this.#recalls.set(name, recall);
      this.#ctx.waitUntil(recall.done);
    }
    await (isBrief
      ? withTimeout(recall.done, Math.max(1, recall.at + BRIEF_WAIT_MS - Date.now()))
      : recall.done);
    return !this.isAway(client);
  }

  async #fetchBack(client: Client, { at, from, to }: Away): Promise<void> {
    const account = this.#getAccount(client);
    const parcel = account && getParcel(account, epochMs(Date.now()));
    const policy = { ...(account?.policy ?? client.rule), name: client.rule.name };

    let isGone = false;
    try {
      if (parcel !== undefined) {
        const { leavesCredits } = await this.#deliver(client, parcel, false);
        this.#run(client, { kind: "confirm-move", at: parcel.at, leavesCredits });
      }
      ({ isGone } = await this.#fetch(client, to, { place: from, policy, recalls: at }, {}));
    } catch (error) {
      // Waiting would not help. Isolates that know the other address copy from it instead.
      if (getFailure(error) !== "cannot-move") {
        throw error;
      }
    }
    this.#run(client, { kind: "stay", at, isGone });
  }

  /** Fetches the accounts of the client's earlier addresses. */
  async gather(
    command: Command,
    { place, sources, planLimits, next }: ActionByKind<"gather">,
    isBrief: boolean,
  ): Promise<Gathered> {
    const run = async (): Promise<Gathered> => {
      if (!(await this.recall(command, false))) {
        throw new MoveError("peer-unreachable");
      }

      const to = { place, policy: command.rule, planLimits };
      const findsCharge = next && getChargeId(next);
      const fetched = await Promise.all(
        sources.map(({ retires, ...source }) => this.#fetch(command, source, to, { retires, findsCharge })),
      );
      return {
        hasArrived: fetched.some(({ hasArrived }) => hasArrived),
        charged: fetched.find(({ charged }) => charged !== undefined)?.charged,
      };
    };

    const gathered = run().catch((error: unknown) => ({ error: getFailure(error) }));
    this.#ctx.waitUntil(gathered);
    return (
      (isBrief ? await withTimeout(gathered, BRIEF_WAIT_MS) : await gathered) ?? { error: "peer-unreachable" }
    );
  }

  /** Returns a text that changes whenever the account leaves or arrives. */
  describeMoves(client: AccountRef): string {
    return String(this.#getAccount(client)?.peers?.map(({ movedAt }) => movedAt));
  }

  /** Returns the peers that may still have the keys of charges, which stay where they were used. */
  listChargePeers(client: AccountRef, except: readonly AccountAddress[]): readonly AccountAddress[] {
    const now = Date.now();
    return (this.#getAccount(client)?.peers ?? []).filter(
      ({ hash, movedAt }) =>
        movedAt && after(movedAt, CHARGE_KEY_TTL_MAX) > now && !except.some((other) => other.hash === hash),
    );
  }

  /** Asks peers for the charge with this key. */
  async findCharge({ rule }: AccountRef, peers: readonly AccountAddress[], id: string): Promise<Gathered> {
    try {
      const replies = await Promise.all(peers.map((peer) => this.#call(peer, rule, { kind: "share" }, id)));
      return { charged: replies.find(({ charged }) => charged !== undefined)?.charged };
    } catch (error) {
      return { error: getFailure(error) };
    }
  }

  /** Follows the account from one address to the next, until it has arrived. */
  async #fetch(
    client: Client,
    first: Place,
    to: Destination,
    { retires, findsCharge }: FetchOptions,
  ): Promise<Fetched> {
    let [from, charged] = [first, undefined as KeyValue | undefined];
    for (let hops = 0; hops < HOPS_MAX; hops += 1) {
      const isFirst = from === first;
      const isFinal = isFirst && retires === true;
      const action = {
        kind: "depart",
        from,
        to,
        retires: isFinal,
        checksName: !isFirst || to.recalls !== undefined,
      } as const;
      const reply = await this.#call(from, to.policy, action, findsCharge);
      const { parcel, movedTo, result } = reply;
      charged ??= reply.charged;
      const isHere = movedTo?.hash === client.key;

      if (parcel !== undefined) {
        const isOwn = parcel.to.place.hash === client.key;
        const { leavesCredits } = await this.#deliver(client, parcel, isFinal && isOwn);
        const confirmed = this.#call(from, to.policy, {
          kind: "confirm-move",
          at: parcel.at,
          retires: isFinal && isOwn,
          leavesCredits,
        });
        if (isOwn && isHere) {
          this.#ctx.waitUntil(confirmed.catch(() => {}));
          return { hasArrived: true, isGone: false, charged };
        }
        await confirmed;
      } else if (movedTo !== undefined && !isHere) {
        from = movedTo;
      } else {
        // The source has just deleted its copies, to which this account's entries still refer.
        if (isFinal && result.found && this.#getAccount(client) !== undefined) {
          this.#run(client, { kind: "adopt", entries: NO_ENTRIES, source: from, group: to.place, isFinal });
        }
        return { hasArrived: false, isGone: movedTo === undefined, charged };
      }
    }
    throw new MoveError("peer-unreachable");
  }

  /** A parcel that is still on its way to a third address has to arrive there first. */
  #deliver(client: Client, parcel: Parcel, isFinal: boolean): ResultReply | Promise<ResultReply> {
    const { place, policy } = parcel.to;
    const action = { kind: "arrive", parcel, isFinal } as const;
    return place.hash === client.key
      ? this.#run({ ...client, rule: policy }, action)
      : this.#call(place, policy, action);
  }

  #run({ rule, key, label }: Client, action: CommandAction): ResultReply {
    return requireResult(this.#execute({ ...buildCommand(rule, key, action), label }));
  }

  async #call(
    address: AccountAddress,
    rule: RulePolicy,
    action: CommandAction,
    findsCharge?: string,
  ): Promise<ResultReply> {
    const { version, hash, owners } = address;
    const name = getOwnerName({ ruleId: version, owners }, hash);
    const frame = encodeCommand({ ...buildCommand({ ...rule, version }, hash, action), findsCharge });
    const send = () => this.#env.KEY_OWNER.getByName(name).command(frame);
    const bytes = await withTimeout(callWithRetries(send), COMMAND_TIMEOUT);
    const decoded = decodeCommandReply(bytes as Uint8Array);
    if (!decoded.ok) {
      throw new MoveError("peer-unreachable");
    }
    return requireResult(decoded.value);
  }
}

/** These commands can be repeated at any time, so their calls need no ID. */
const buildCommand = (rule: RulePolicy, key: string, action: CommandAction): Command => ({
  rule,
  key,
  action,
  keepsLimit: true,
  call: { id: "0".repeat(16), sentAt: Date.now() as EpochMs },
});

function requireResult(reply: CommandReply): ResultReply {
  if ("error" in reply) {
    throw new MoveError("cannot-move");
  }
  return reply;
}
