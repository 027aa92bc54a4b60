/**
 * An owner in virtual time, with the platform's semantics: only the newest instance can write, a write takes time to
 * become durable, and no message is sent before that.
 */

import { once } from "../../cli/traffic/replay/simulation/scheduler.ts";
import type { Account } from "../../shared/owner/account.ts";
import { type Accounts, getAccountName, type OwnerEffects } from "../../shared/owner/accounts.ts";
import { buildFinalPoll, getCallWait } from "../../shared/owner/queue/queue-commands.ts";
import { REGIONS, type Region } from "../../shared/places/region.ts";
import { encodeAnnouncements } from "../../shared/protocol/announcements.ts";
import type { Command, CommandReply } from "../../shared/protocol/commands.ts";
import type { Announcement, LeaseReply, LeaseRequest } from "../../shared/protocol/messages.ts";
import { between, durationMs, type EpochMs, NEVER } from "../../shared/time.ts";
import type { Clock } from "./clock.ts";
import type { Environment } from "./environment.ts";
import type { Hub } from "./hub.ts";
import { findAccount, Incarnation, sendReplies } from "./incarnation.ts";
import { type Channel, createChannel } from "./network.ts";

/** The point at which an owner crashes. */
export type CrashPoint = "before" | "taken" | "written" | "answered";

/** The maximum time for a write to become durable. */
const WRITE_MS = 4;
/** The maximum delay of the last replies of an owner that crashes. */
const FINAL_REPLY_MS = 400;

/** How long an owner gives isolates to report before a refund, as SURVEY_TIMEOUT does in production. */
export const SURVEY_MS = 400;

/** The result of a call. */
export type CallResult = readonly LeaseReply[] | "failed" | "overloaded";

/** A command that an owner has executed. */
export interface ExecutedCommand {
  readonly command: Command;
  readonly reply: CommandReply;
  /** `undefined` if the command needed no account. */
  readonly account: Account | undefined;
  /** Virtual time, ms. */
  readonly at: number;
  /** The unexpired leases that the account counted before the command. */
  readonly leased: number;
}

/** Extra callbacks for a command: when its effects are durable, and when its reply is sent. */
interface CommandCallbacks {
  readonly stored: () => void;
  readonly reply: () => void;
}

const NO_CALLBACKS: CommandCallbacks = { stored: () => {}, reply: () => {} };

/** The events that an owner reports. `Observer` describes them. */
export interface OwnerObserver {
  onLeaseRequestsReceived(accounts: Accounts, leaseRequests: readonly LeaseRequest[]): void;
  onServed(owner: Owner, account: Account, announcements: readonly Announcement[]): void;
  onReplySent(owner: Owner, leaseRequest: LeaseRequest, leaseReply: LeaseReply): void;
  onCommandExecuted(owner: Owner, done: ExecutedCommand): void;
  onCommandDurable(owner: Owner, done: ExecutedCommand): void;
  onAccountLoaded(owner: Owner, account: Account): void;
  onRowStored(owner: Owner, name: string, row: Uint8Array): void;
  note(text: () => string): void;
}

/** What an owner needs from its world. */
export interface OwnerWorld extends Environment {
  readonly observer: OwnerObserver;
  readonly drawCrash: (owner: Owner) => CrashPoint | undefined;
  readonly reachesStale: () => boolean;
  lastLeaseRequestAt: number;
  hub(region: Region): Hub;
}

export class Owner {
  readonly world: OwnerWorld;
  readonly name: string;
  /** The index of its place. */
  readonly place: number;
  readonly clock: Clock;
  /** True if it fails all lease requests. */
  isBroken = false;
  /** Its channel to the hubs. */
  readonly toHubs: Channel = createChannel();
  /** The durable rows, by account name. */
  readonly rows = new Map<string, Uint8Array>();
  current: Incarnation | undefined;
  /** An older incarnation that some callers still reach. */
  stale: Incarnation | undefined;
  #alarmAt: EpochMs | undefined;
  #called = 0;

  constructor(world: OwnerWorld, name: string, place: number, clock: Clock) {
    this.world = world;
    this.name = name;
    this.place = place;
    this.clock = clock;
  }

  /** Handles a call with lease requests. `reply` is called at most once, and never before the grants are durable. */
  receiveRequests(leaseRequests: readonly LeaseRequest[], reply: (result: CallResult) => void): void {
    const { world } = this;
    const crashPoint = world.drawCrash(this);
    if (crashPoint === "before") {
      this.#fail(this.current, reply);
      return;
    }
    const incarnation = this.#reached();
    for (const name of incarnation.accounts.findUnloaded(leaseRequests)) {
      this.#load(incarnation, name);
    }
    const replies: (LeaseReply | undefined)[] = leaseRequests.map(() => undefined);
    let left = leaseRequests.length;
    const calls = leaseRequests.map((leaseRequest, at) => {
      this.#called += 1;
      const call = this.#called;
      incarnation.calls.set(call, (leaseReply) => {
        world.observer.onReplySent(this, leaseRequest, leaseReply);
        replies[at] = leaseReply;
        left -= 1;
        if (left === 0) {
          reply(replies as LeaseReply[]);
        }
      });
      return { request: leaseRequest, call };
    });
    world.observer.onLeaseRequestsReceived(incarnation.accounts, leaseRequests);
    const taken = incarnation.accounts.handleLeaseRequests(calls, this.clock.now());
    if (taken === "stale") {
      world.tally.rows.stale += 1;
      this.#fail(incarnation, reply);
      return;
    }
    world.tally.asks += leaseRequests.length;
    world.lastLeaseRequestAt = world.scheduler.now;
    for (const leaseRequest of leaseRequests) {
      this.#served(incarnation, getAccountName(leaseRequest), taken);
    }
    if (crashPoint === "taken") {
      this.#fail(incarnation, reply);
    } else {
      this.#applyEffects(incarnation, taken, crashPoint, () => this.#fail(incarnation, reply));
    }
    this.#scheduleWake(incarnation);
  }

  /** Handles a command. `reply` is called as in `receiveRequests`. */
  command(command: Command, reply: (result: CommandReply | "failed") => void, reached?: Incarnation): void {
    const { world } = this;
    const crashPoint = world.drawCrash(this);
    if (crashPoint === "before") {
      this.#fail(this.current, reply);
      return;
    }
    const incarnation = reached ?? this.#reached();
    const name = getAccountName(command);
    for (const missing of incarnation.accounts.findUnloaded([command])) {
      this.#load(incarnation, missing);
    }
    const leased = sumLeases(findAccount(incarnation, name), this.clock.now());
    const commanded = incarnation.accounts.executeCommand(command, this.clock.now());
    const account = findAccount(incarnation, name);
    const done = { command, reply: commanded.reply, account, at: world.scheduler.now, leased };
    world.observer.onCommandExecuted(this, done);
    this.#served(incarnation, name, commanded);
    if (crashPoint === "taken") {
      this.#fail(incarnation, reply);
      return;
    }
    this.#applyEffects(incarnation, commanded, crashPoint, () => this.#fail(incarnation, reply), {
      stored: () => world.observer.onCommandDurable(this, done),
      reply: () => reply(commanded.reply),
    });
    this.#scheduleWake(incarnation);
  }

  /** Takes a command as `KeyOwner` does: a refund or another adjustment may have to survey the isolates first, and a call for a slot waits for it. */
  receive(command: Command, reply: (result: CommandReply | "failed") => void): void {
    const { action } = command;
    const { scheduler } = this.world;
    const incarnation = this.#reached();
    const resume = (next: Command): void =>
      incarnation.alive ? this.command(next, reply, incarnation) : reply("failed");
    for (const missing of incarnation.accounts.findUnloaded([command])) {
      this.#load(incarnation, missing);
    }
    const maySurvey =
      action.kind === "refund" ||
      action.kind === "adjust" ||
      (action.kind === "peek" && action.cost !== undefined);
    if (maySurvey && incarnation.accounts.needsSurvey(command, this.clock.now())) {
      const survey = incarnation.accounts.buildSurvey(command, this.clock.now());
      // A Durable Object holds back its calls during a write, and the write of a stale incarnation fails.
      const isWriteFailing = incarnation !== this.current && incarnation.writtenAt > scheduler.now;
      if (!isWriteFailing) {
        this.#announce([survey]);
      }
      incarnation.openCalls += 1;
      scheduler.after(SURVEY_MS, () => {
        incarnation.openCalls -= 1;
        resume(command);
      });
      return;
    }
    const since = scheduler.now;
    const wait = (result: CommandReply | "failed"): void => {
      const turn = result !== "failed" && "result" in result ? result.result.turn : undefined;
      if (action.kind !== "acquire" || turn?.state !== "waits") {
        reply(result);
        return;
      }
      let isSettled = false;
      const wake = once(() => {
        incarnation.openCalls -= 1;
        incarnation.queued.delete(action.ticket);
        const elapsedMs = durationMs(Math.floor(scheduler.now - since));
        if (isSettled) {
          reply(result);
        } else {
          resume({ ...command, action: buildFinalPoll(action, elapsedMs) });
        }
      });
      incarnation.openCalls += 1;
      incarnation.queued.set(action.ticket, (event) => {
        isSettled = event === "settled";
        wake();
      });
      scheduler.after(getCallWait(action, turn, this.clock.now()), wake);
    };
    if (action.kind === "settle") {
      incarnation.queued.get(action.ticket)?.("settled");
    }
    this.command(command, wait, incarnation);
  }

  /** Schedules the next check of the lease requests that wait for other isolates' leases. */
  #scheduleWake(incarnation: Incarnation): void {
    const at = incarnation.accounts.nextWakeAt;
    if (at === NEVER || !incarnation.alive) {
      return;
    }
    this.world.scheduler.after(Math.max(1, between(this.clock.now(), at)), () => {
      const next = incarnation.accounts.nextWakeAt;
      if (!incarnation.alive || next === NEVER || next > this.clock.now()) {
        return;
      }
      const effects = incarnation.accounts.servePending(this.clock.now());
      this.#applyEffects(incarnation, effects, undefined, () => {});
      for (const account of incarnation.accounts.values()) {
        this.world.observer.onServed(this, account, effects.announcements);
      }
      this.#scheduleWake(incarnation);
    });
  }

  #served(incarnation: Incarnation, name: string, { announcements }: OwnerEffects): void {
    const account = findAccount(incarnation, name);
    if (account !== undefined) {
      this.world.observer.onServed(this, account, announcements);
    }
  }

  /** Writes the rows. Once they are durable, sends the replies and then the announcements. */
  #applyEffects(
    incarnation: Incarnation,
    effects: OwnerEffects,
    crashPoint: CrashPoint | undefined,
    fail: () => void,
    { stored, reply }: CommandCallbacks = NO_CALLBACKS,
  ): void {
    const { world } = this;
    const commit = this.#write(incarnation, effects.rows);
    if (effects.alarmAt !== undefined) {
      this.#setAlarm(effects.alarmAt);
    }
    const sendMessages = (): void => {
      sendReplies(incarnation.calls, effects.replies);
      reply();
      for (const ticket of effects.grantedTickets) {
        incarnation.queued.get(ticket)?.("granted");
      }
    };
    const leave = (): void => {
      const isStored = incarnation.alive && commit();
      if (isStored) {
        stored();
      }
      if (!isStored || crashPoint === "written") {
        this.end(incarnation);
        fail();
        return;
      }
      if (crashPoint === "answered") {
        // The replies are delayed, so that they race with those of the next incarnation.
        world.scheduler.after(world.random() * FINAL_REPLY_MS, sendMessages);
        this.end(incarnation);
      } else {
        sendMessages();
      }
      if (effects.announcements.length > 0) {
        this.#announce(effects.announcements);
      }
    };
    if (incarnation.writtenAt <= world.scheduler.now) {
      leave();
    } else {
      world.scheduler.at(incarnation.writtenAt, leave);
    }
  }

  /** Returns the incarnation that a call reaches: the current one, or sometimes a stale one if that exists. */
  #reached(): Incarnation {
    if (this.stale?.alive === true && this.world.reachesStale()) {
      return this.stale;
    }
    this.current ??= new Incarnation();
    return this.current;
  }

  #load(incarnation: Incarnation, name: string): void {
    const row = this.rows.get(name);
    if (row === undefined || !incarnation.accounts.load(name, row)) {
      return;
    }
    this.world.tally.rows.owner += 1;
    const account = findAccount(incarnation, name);
    if (account !== undefined) {
      this.world.observer.onAccountLoaded(this, account);
    }
  }

  /**
   * Starts a write. The returned function commits it at the end of the write time, and returns true if it is durable.
   */
  #write(incarnation: Incarnation, rows: ReadonlyMap<string, Uint8Array>): () => boolean {
    if (rows.size === 0) {
      return () => true;
    }
    const { world } = this;
    world.tally.rowsWritten += rows.size;
    incarnation.writtenAt = Math.max(incarnation.writtenAt, world.scheduler.now + world.random() * WRITE_MS);
    return () => {
      // Only the newest incarnation owns the storage. A stale one finds that out when it writes.
      if (this.current !== incarnation) {
        world.tally.rows.stale += 1;
        return false;
      }
      for (const [name, row] of rows) {
        this.rows.set(name, row);
        world.observer.onRowStored(this, name, row);
      }
      return true;
    };
  }

  #fail(incarnation: Incarnation | undefined, reply: (result: "failed") => void): void {
    if (incarnation !== undefined) {
      this.end(incarnation);
    }
    reply("failed");
  }

  /** Ends an incarnation, which loses everything that it has not written. */
  end(incarnation: Incarnation): void {
    incarnation.alive = false;
    if (this.current === incarnation) {
      this.current = undefined;
    }
    if (this.stale === incarnation) {
      this.stale = undefined;
    }
  }

  /** Evicts an idle owner from memory. Returns false if a write or a call is in progress. */
  sleep(): boolean {
    const { current } = this;
    if (current === undefined || current.writtenAt > this.world.scheduler.now) {
      return false;
    }
    if (current.accounts.nextWakeAt !== NEVER || current.openCalls > 0) {
      return false;
    }
    this.current = undefined;
    return true;
  }

  /** Makes the current incarnation stale. The next call starts a new one, but some calls still reach the old one. */
  duplicate(): boolean {
    if (this.current === undefined || this.stale !== undefined) {
      return false;
    }
    this.stale = this.current;
    this.current = undefined;
    return true;
  }

  /** Sends announcements to all hubs in parallel. */
  #announce(announcements: readonly Announcement[]): void {
    const { world } = this;
    const frame = world.wire === "bytes" ? encodeAnnouncements(announcements) : announcements;
    for (const region of REGIONS) {
      world.tally.announcements += 1;
      world.network.carry(this.toHubs, world.hubDistance(this.place, region), () =>
        world.hub(region).announce(frame),
      );
    }
  }

  #setAlarm(time: EpochMs): void {
    if (this.#alarmAt !== undefined && this.#alarmAt <= time) {
      return;
    }
    this.#alarmAt = time;
    this.world.scheduler.after(between(this.clock.now(), time), () => {
      if (this.#alarmAt === time) {
        this.#alarm();
      }
    });
  }

  #alarm(): void {
    this.#alarmAt = undefined;
    this.current ??= new Incarnation();
    const { expired, nextAt } = this.current.accounts.sweep(this.rows, this.clock.now());
    for (const name of expired) {
      this.rows.delete(name);
      this.world.observer.note(() => `${this.name} forgets ${name}`);
    }
    if (nextAt !== undefined) {
      this.#setAlarm(nextAt);
    }
  }
}

/** The leases that an account counts and that have not expired. */
export const sumLeases = (account: Account | undefined, now: EpochMs): number =>
  [...(account?.leases.all.values() ?? [])].reduce(
    (sum, { unused, until }) => (until > now ? sum + unused : sum),
    0,
  );
