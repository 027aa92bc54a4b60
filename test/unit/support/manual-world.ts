/**
 * A small world for tests of the core: a few isolates, the owners of their clients, and a manual network. A
 * test delivers, drops, duplicates and reorders each message itself, advances the time, and restarts owners.
 * Isolates and owners run production code.
 *
 * Use the simulator's `World` instead if a test needs hubs, latency or random faults. Its messages cannot be
 * inspected or edited.
 */

import { applyAnnouncement } from "../../../shared/isolate/announcements.ts";
import type { Client } from "../../../shared/isolate/clients/client.ts";
import { ClientStore, type ClientStoreOptions } from "../../../shared/isolate/clients/clients.ts";
import type { Decision } from "../../../shared/isolate/decision.ts";
import type { LeaseSender, SentLeaseRequest } from "../../../shared/isolate/leases/sender.ts";
import type { FailureCause } from "../../../shared/isolate/outages/outage.ts";
import { RequestDecider, type WaitingRequest } from "../../../shared/isolate/request-decider.ts";
import { KeyHasher } from "../../../shared/keys/key.ts";
import type { Account } from "../../../shared/owner/account.ts";
import { inspectAccount } from "../../../shared/owner/account-status.ts";
import { Accounts, getAccountName, type OwnerEffects } from "../../../shared/owner/accounts.ts";
import type { Command, CommandAction } from "../../../shared/protocol/commands.ts";
import type { Announcement, LeaseReply, LeaseRequest } from "../../../shared/protocol/messages.ts";
import { isLongWindow } from "../../../shared/rules/bounds/lease-limits.ts";
import { buildPolicy } from "../../../shared/rules/policy.ts";
import type { Rule } from "../../../shared/rules/rule.ts";
import { RuleSet } from "../../../shared/rules/rule-set.ts";
import { getWindowAlignment } from "../../../shared/rules/window-alignment.ts";
import { type EpochMs, epochMs, NEVER } from "../../../shared/time.ts";
import { readRules } from "../../../simulation/tools/read-rules.ts";
import { createCall } from "./lease-request-fixtures.ts";
import { T0 } from "./test-owner.ts";

export const SECRET = new Uint32Array([1, 2, 3, 4, 5, 6, 7, 8]);

/**
 * Returns a rule without leases. Its windows are aligned to the clock, and it fails closed. The fields that decide how
 * much it allows go through the parser, which throws if users cannot combine them. All others replace the parsed ones.
 */
export function ruleWith(fields: Partial<Rule> = {}): Rule {
  const { limit = 10, burst, window = 60_000, algorithm = "fixed-window", ...rest } = fields;
  const { threshold = Math.min(4, limit), grace = 0, lease = 0, cost, ...others } = rest;
  const [rule] = readRules([
    {
      name: "login",
      limit,
      burst,
      window: `${window}ms`,
      algorithm,
      threshold,
      grace,
      lease,
      cost,
      on_failure: "closed",
      deadline: "200ms",
      align: "clock",
    },
  ]) as [Rule];
  return { ...rule, ruleId: "0123456789abcdef", ...others };
}

/** Returns rules named `a`, `b`, … with the given fields. */
export const createRules = (...ruleFields: readonly Partial<Rule>[]): Rule[] =>
  ruleFields.map((fields, at) => {
    const digit = "abcdef"[at] ?? "0";
    return ruleWith({ name: digit, ruleId: digit.repeat(16), ...fields });
  });

/** One isolate. */
export interface Node {
  readonly index: number;
  readonly clients: ClientStore;
  readonly requests: RequestDecider;
  /** How far this isolate's clock is ahead of the world's. */
  skewMs: number;
  /**
   * Every client that has a record here. Clearing this set stops the isolate's lease requests, like an
   * eviction.
   */
  readonly known: Set<Client>;
  /** The requests that are not decided yet. */
  readonly waiting: Set<Request>;
}

/** The client, the cost and the rules of a request. */
export interface RequestOptions {
  readonly client?: string;
  readonly clients?: readonly string[];
  readonly cost?: number;
  readonly rules?: readonly number[];
}

/** A request at one node. `decision` is undefined while it waits. */
export interface Request {
  readonly node: Node;
  readonly cost: number;
  pending: WaitingRequest | undefined;
  decision: Decision | undefined;
  /** When the request was decided. */
  decidedAt: EpochMs;
}

export type Message =
  | {
      readonly kind: "lease-request";
      readonly node: Node;
      readonly client: Client;
      readonly leaseRequest: LeaseRequest;
    }
  | { readonly kind: "reply"; readonly node: Node; readonly client: Client; readonly reply: LeaseReply }
  | { readonly kind: "announcement"; readonly node: Node; readonly announcement: Announcement };
type MessageByKind<K extends Message["kind"]> = Extract<Message, { readonly kind: K }>;

/** The owner of one client. */
export interface Owner {
  accounts: Accounts;
  row: Uint8Array | undefined;
  skewMs: number;
}

export interface WorldOptions {
  readonly nodes?: number;
  readonly rules?: readonly Rule[];
  readonly sets?: number;
  /** Whether owners' announcements are sent. The default is true. */
  readonly announces?: boolean;
  readonly clients?: Partial<ClientStoreOptions>;
}

/** Returns the lease request that is due now, if there is one. */
export function takeDueCall(sender: LeaseSender, now: EpochMs): SentLeaseRequest | undefined {
  const step = sender.next({ since: now }, now, 0.5);
  return step.kind === "send" ? step.call : undefined;
}

export function buildCommand(rule: Rule, client: string, action: CommandAction, now: EpochMs): Command {
  const hasher = new KeyHasher(SECRET, rule.ruleId);
  const key = hasher.hash(`ip=${client}`);
  hasher.tag(`ip=${client}`);
  return {
    rule: buildPolicy(rule, getWindowAlignment(rule, hasher.lo, now)),
    key,
    action,
    call: createCall(now),
  };
}

export class ManualWorld {
  now: EpochMs = T0;
  readonly rules: readonly Rule[];
  readonly nodes: readonly Node[];
  readonly owners = new Map<string, Owner>();
  network: Message[] = [];
  /** How often an owner restarted because a lease request carried a higher epoch than its own. */
  stale = 0;
  readonly #announces: boolean;
  /** The owners that have pending lease requests. */
  readonly #pendingOwners = new Set<Owner>();
  /** The sender of each lease request, by call number. */
  readonly #calls = new Map<number, Pick<MessageByKind<"lease-request">, "node" | "client">>();

  constructor({ nodes = 1, rules = [ruleWith()], sets = 16, announces = true, clients }: WorldOptions = {}) {
    this.#announces = announces;
    this.rules = rules;
    // Most tests send too few requests for a lease in production. Here a client gets one from its first request on, or in a long
    // window from its second.
    const leaseAfter = rules.some(({ window }) => isLongWindow(window)) ? 2 : 0;
    const hashers = rules.map((rule) => new KeyHasher(SECRET, rule.ruleId));
    this.nodes = Array.from({ length: nodes }, (_, index) => {
      const isolate = index.toString(16).padStart(16, "0");
      const options = {
        isolate,
        pop: `P${index}`,
        seed: index,
        rules,
        hashers,
        table: { sets },
        leaseAfter,
        ...clients,
      };
      const store = new ClientStore(options);
      const requests = new RequestDecider(store, { enforce: true });
      return { index, clients: store, requests, skewMs: 0, known: new Set(), waiting: new Set() };
    });
  }

  node(index: number): Node {
    const node = this.nodes[index];
    if (node === undefined) {
      throw new Error(`no node ${index}`);
    }
    return node;
  }

  readClock = ({ skewMs }: { readonly skewMs: number }): EpochMs => epochMs(this.now + skewMs);

  // ── Requests ──────────────────────────────────────────────────────────────────────────────────

  /**
   * Sends a request to a node, by default under all rules. If the request has to wait, its lease request is
   * put on the network.
   * @param at the node's index
   * @param options `clients` names a different client for each rule
   */
  request(at: number, options: RequestOptions = {}): Request {
    const { client = "c", clients, cost = 1, rules } = options;
    const node = this.node(at);
    const indexes = rules ?? this.rules.map((_, index) => index);
    const set = indexes.reduce((partial, index) => partial.withRule(index), RuleSet.empty(this.rules));
    const getCost = (index: number): number => (this.rules[index]?.cost ?? 1) * cost;
    const request: Request = { node, cost, pending: undefined, decision: undefined, decidedAt: NEVER };
    const charged = { getKey: (index: number) => `ip=${clients?.[index] ?? client}`, getCost };
    this.#recordOutcome(request, node.requests.decide(set, charged, this.readClock(node)));
    this.send(node);
    return request;
  }

  /** Like `request`, and then delivers all messages. */
  requestAndDeliver(at: number, options: RequestOptions = {}): Request {
    const request = this.request(at, options);
    this.deliverAll();
    return request;
  }

  #recordOutcome(request: Request, outcome: Decision | WaitingRequest): void {
    const { node } = request;
    if (outcome.kind === "waiting") {
      request.pending = outcome;
      for (const client of outcome.due) {
        node.known.add(client);
      }
      node.waiting.add(request);
      return;
    }
    request.decision = outcome;
    request.decidedAt = this.now;
    node.waiting.delete(request);
    for (const client of outcome.due) {
      node.known.add(client);
    }
  }

  /**
   * Ends an allowed request with a response.
   * @param charge the final cost, or whether to charge the reserved cost
   */
  respond(request: Request, charge: boolean | number): void {
    const { node, decision } = request;
    if (decision === undefined) {
      throw new Error("the request is not decided");
    }
    request.decision = node.requests.onResponse(
      decision,
      (_, held) => (typeof charge === "number" ? charge : charge ? held : 0),
      this.readClock(node),
    );
    for (const client of request.decision.due) {
      node.known.add(client);
    }
    this.#resume(node);
    this.send(node);
  }

  /** Resumes the waiting requests that have a reply or have reached their deadline. */
  #resume(node: Node): void {
    const now = this.readClock(node);
    for (const request of node.waiting) {
      for (
        let { pending } = request;
        pending !== undefined && request.decision === undefined;
        { pending } = request
      ) {
        if (pending.waiter.state === "waiting" && pending.until > now) {
          break;
        }
        this.#recordOutcome(request, node.requests.resume(pending, now, 0.5));
      }
    }
  }

  /**
   * Puts a node's due lease requests on the network. Retries are dropped: to repeat a message, deliver it
   * twice.
   */
  send(node: Node): void {
    const now = this.readClock(node);
    for (const client of node.known) {
      for (
        let call = takeDueCall(client.sender, now);
        call !== undefined;
        call = takeDueCall(client.sender, now)
      ) {
        if (call.attempts === 1) {
          this.network.push({ kind: "lease-request", node, client, leaseRequest: call.request });
        }
      }
    }
  }

  /** Advances the time and runs the timers of isolates and owners. It delivers no messages. */
  tick(ms: number): void {
    const end = epochMs(this.now + ms);
    while (this.now < end) {
      this.#step(end);
    }
  }

  /** Like `tick`, but delivers every message as soon as it is sent. */
  pass(ms: number): void {
    const end = epochMs(this.now + ms);
    this.deliverAll();
    while (this.now < end) {
      this.#step(end);
      this.deliverAll();
    }
  }

  /** Advances to the next timer, or to `end` if that is earlier. */
  #step(end: EpochMs): void {
    this.now = epochMs(Math.min(end, this.#findNextTimer()));
    for (const owner of this.#pendingOwners) {
      const now = this.readClock(owner);
      if (owner.accounts.nextWakeAt <= now) {
        this.#applyEffects(owner, owner.accounts.servePending(now));
      }
    }
    for (const node of this.nodes) {
      this.#resume(node);
      this.send(node);
      this.#resume(node);
    }
  }

  /** Returns the time of the next timer. */
  #findNextTimer(): number {
    let next = Number.POSITIVE_INFINITY;
    const consider = (at: EpochMs, { skewMs }: { readonly skewMs: number }): void => {
      if (at !== NEVER && at - skewMs > this.now) {
        next = Math.min(next, at - skewMs);
      }
    };
    for (const owner of this.#pendingOwners) {
      consider(owner.accounts.nextWakeAt, owner);
    }
    for (const node of this.nodes) {
      for (const { pending } of node.waiting) {
        consider(pending?.until ?? NEVER, node);
      }
      for (const { sender } of node.known) {
        consider(sender.getNextActionAt(this.readClock(node)), node);
      }
    }
    return next;
  }

  // ── Messages ──────────────────────────────────────────────────────────────────────────────────

  /** Removes the oldest message of a kind from the network. The message is lost unless the test delivers it. */
  takeMessage<K extends Message["kind"]>(kind: K, at?: number): MessageByKind<K> {
    const index = this.network.findIndex(
      (message) => message.kind === kind && (at ?? message.node.index) === message.node.index,
    );
    if (index < 0) {
      throw new Error(`no ${kind} is in flight`);
    }
    return this.network.splice(index, 1)[0] as MessageByKind<K>;
  }

  /** Delivers a message. Call this twice to duplicate the message. */
  deliver(message: Message): void {
    const { node } = message;
    const now = this.readClock(node);
    if (message.kind === "lease-request") {
      this.#handleLeaseRequest(message);
      return;
    }
    if (message.kind === "reply") {
      message.client.sender.onReply(message.reply, now, 0.5);
    } else {
      const client = applyAnnouncement(node.clients, message.announcement, now, 0.5);
      if (client !== undefined) {
        node.known.add(client);
      }
    }
    this.#resume(node);
    this.send(node);
  }

  /** Reports to the sender that a lease request has failed. */
  fail({ node, client }: MessageByKind<"lease-request">, cause: FailureCause = "unreachable"): void {
    client.sender.markUnreachable(cause, this.readClock(node), 0.5);
    this.#resume(node);
    this.send(node);
  }

  /** Delivers the messages that are in flight now, and drops those that do not match. Their replies stay in flight. */
  deliverInFlight(matches: (message: Message) => boolean = () => true): void {
    for (const message of this.network.splice(0)) {
      if (matches(message)) {
        this.deliver(message);
      }
    }
  }

  /** Delivers messages in order until the network is empty. */
  deliverAll(): void {
    for (let next = this.network.shift(); next !== undefined; next = this.network.shift()) {
      this.deliver(next);
    }
  }

  // ── Owners ────────────────────────────────────────────────────────────────────────────────────

  /** Returns the first owner under a rule. */
  owner(rule: Rule | undefined = this.rules[0]): Owner {
    for (const [name, owner] of this.owners) {
      if (name.startsWith(rule?.ruleId ?? "")) {
        return owner;
      }
    }
    throw new Error("the rule has no owner yet");
  }

  /** Restarts an owner: it loses its memory and keeps its row. */
  kill(owner: Owner = this.owner()): void {
    owner.accounts = new Accounts();
  }

  /** Deletes expired accounts and rows. Returns true if none is left. */
  sweep(): boolean {
    for (const [name, owner] of this.owners) {
      const rows = owner.row === undefined ? [] : [[name, owner.row] as const];
      const { expired } = owner.accounts.sweep(rows, this.readClock(owner));
      if (expired.length > 0) {
        owner.row = undefined;
      }
    }
    return [...this.owners.values()].every(({ row, accounts }) => row === undefined && accounts.size === 0);
  }

  account(owner: Owner = this.owner()): Account {
    const [account] = owner.accounts.values();
    if (account === undefined) {
      throw new Error("the owner has no account");
    }
    return account;
  }

  /** Returns the owner's counter under a rule. */
  count(rule: Rule | undefined = this.rules[0]): number {
    const owner = this.owner(rule);
    return inspectAccount(this.account(owner), this.readClock(owner)).count;
  }

  /** Runs a command for a client under the first rule. */
  command(action: CommandAction, client = "c", edit: Partial<Rule> = {}) {
    const command = buildCommand({ ...(this.rules[0] as Rule), ...edit }, client, action, this.now);
    const owner = this.#loadOwner(getAccountName(command));
    const outcome = owner.accounts.executeCommand(command, this.readClock(owner));
    this.#applyEffects(owner, outcome);
    return outcome.reply;
  }

  #loadOwner(name: string): Owner {
    const owner = this.owners.get(name) ?? { accounts: new Accounts(), row: undefined, skewMs: 0 };
    this.owners.set(name, owner);
    if (owner.row !== undefined) {
      owner.accounts.load(name, owner.row);
    }
    return owner;
  }

  #handleLeaseRequest({ node, client, leaseRequest: request }: MessageByKind<"lease-request">): void {
    const owner = this.#loadOwner(getAccountName(request));
    const call = this.#calls.size;
    this.#calls.set(call, { node, client });
    const effects = owner.accounts.handleLeaseRequests([{ request, call }], this.readClock(owner));
    if (effects !== "stale") {
      this.#applyEffects(owner, effects);
    } else {
      this.stale += 1;
      this.kill(owner);
    }
  }

  #applyEffects(owner: Owner, { rows, replies, announcements }: OwnerEffects): void {
    for (const row of rows.values()) {
      owner.row = row;
    }
    if (owner.accounts.nextWakeAt === NEVER) {
      this.#pendingOwners.delete(owner);
    } else {
      this.#pendingOwners.add(owner);
    }
    for (const { calls, reply } of replies) {
      for (const call of calls) {
        const from = this.#calls.get(call);
        if (from !== undefined) {
          this.network.push({ kind: "reply", ...from, reply });
        }
      }
    }
    if (!this.#announces) {
      return;
    }
    for (const announcement of announcements) {
      for (const node of this.nodes) {
        this.network.push({ kind: "announcement", node, announcement });
      }
    }
  }
}

/** Returns what decided a request, and whether it was denied. Returns undefined while the request waits. */
export const getOutcome = ({ decision }: Request): string | undefined =>
  decision && (decision.admitted ? decision.how : `denied (${decision.how})`);
export const isAdmitted = ({ decision }: Request): boolean | undefined => decision?.admitted;
