/** Prints an order of events, with one line for each event and its effects. */
import type { Decision } from "../../shared/isolate/decision.ts";
import { type Account, getBannedUntil } from "../../shared/owner/account.ts";
import type { Announcement, LeaseReply, LeaseRequest } from "../../shared/protocol/messages.ts";
import { NEVER } from "../../shared/time.ts";
import type { Isolate } from "../simulator/isolate.ts";
import { Observer } from "../simulator/observer.ts";
import type { Owner } from "../simulator/owner.ts";
import type { Request } from "../simulator/request.ts";
import { START, type World } from "../simulator/world.ts";
import type { Action } from "./events.ts";

type LoggedWorld = Pick<World, "scheduler" | "rules"> & { readonly requests: readonly Request[] };

const OUTCOMES: Partial<Record<Action, string>> = {
  lose: "is lost",
  fail: "is lost, and the call fails",
  copy: "arrives, and a copy stays in flight",
  before: "arrives as the owner crashes",
  written: "arrives, and the owner crashes after the write",
  answered: "arrives, and the owner crashes after the reply",
};

const joinParts = (parts: readonly (string | false)[]): string => parts.filter(Boolean).join(", ");

export class EventLog extends Observer {
  /** True if the event included an arrival, a decision or a ban. Checkers compare these across parties. */
  isObserved = false;
  readonly #world: LoggedWorld;
  readonly #print: ((line: string) => void) | undefined;
  /** `undefined` between events, and if nothing is printed. */
  #parts: string[] | undefined;

  constructor(world: LoggedWorld, print: ((line: string) => void) | undefined) {
    super();
    this.#world = world;
    this.#print = print;
  }

  begin(): void {
    this.isObserved = false;
    if (this.#print !== undefined) {
      this.#parts = [];
    }
  }

  add(text: () => string): void {
    this.#parts?.push(text());
  }

  /** A clock jump gets no line, because the next line shows the time. */
  end(): void {
    if (this.#parts !== undefined && this.#parts.length > 0) {
      this.#print?.(
        `${((this.#world.scheduler.now - START) / 1000).toFixed(3).padStart(7)}  ${this.#parts.join("; ")}`,
      );
    }
    this.#parts = undefined;
  }

  message(action: Action, names: () => readonly [string, string], kind: string, isLate: boolean): void {
    this.add(
      () => `${names().join(" → ")}: ${isLate ? "late " : ""}${kind} ${OUTCOMES[action] ?? "arrives"}`,
    );
  }

  override onArrival({ cost, rules }: Request): void {
    this.isObserved = true;
    const all = this.#world.rules;
    if (cost > 1) {
      this.add(() => `cost ${cost}`);
    }
    if (rules.length < all.length) {
      this.add(() => `under ${rules.map((index) => all[index]?.name)} alone`);
    }
  }

  override onDecision(request: Request, { admitted, how, retryAt }: Decision): void {
    this.isObserved = true;
    const { requests } = this.#world;
    // A request that is decided at once is not listed yet.
    const number = (): number => requests.indexOf(request) + 1 || requests.length + 1;
    const until = admitted ? "" : ` until ${(retryAt - START) / 1000}`;
    this.add(() => `${admitted ? "ALLOWS" : "REJECTS"} request ${number()}${until} (${how})`);
  }

  override onLeaseRequestSent(
    _isolate: Isolate,
    { seq, spent, kept, credit, want, rule }: LeaseRequest,
    again: boolean,
  ): void {
    this.add(() => {
      const ruleName = this.#world.rules.length > 1 ? ` ${rule.name}` : "";
      const fields = [
        `spent ${spent}`,
        kept > 0 && `reserves ${kept}`,
        credit > spent + kept && `ceiling ${credit}`,
      ];
      return `${again ? "retries" : "requests"}${ruleName} #${seq} (${joinParts([...fields, want.length > 0 && `wants ${want}`])})`;
    });
  }

  override onServed(_owner: Owner, account: Account): void {
    const bannedUntil = getBannedUntil(account);
    if (bannedUntil !== NEVER) {
      this.isObserved = true;
    }
  }

  override onReplySent(_owner: Owner, { pop }: LeaseRequest, reply: LeaseReply): void {
    this.add(() => {
      if (reply.kind !== "granted") {
        return `replies to ${pop} #${reply.seq} (${reply.kind})`;
      }
      const others = reply.retryMs.map((ms) => (ms === 0 ? "retry now" : `rejected for ${ms} ms`));
      return `replies to ${pop} #${reply.seq} (${joinParts([`up to ${reply.credit}`, ...others])})`;
    });
  }

  override onReplyReceived(_isolate: Isolate, _leaseRequest: LeaseRequest, { seq }: LeaseReply): void {
    this.add(() => `receives reply #${seq}`);
  }

  override onAnnouncementReceived(
    { clients }: Isolate,
    { claimedMs, fullMs, barredMs, recall }: Announcement,
  ): void {
    this.add(() => {
      const isRecalled = [...clients.records()].some(({ source }) => recall.includes(source));
      const blocks = [fullMs !== undefined && "over the limit", barredMs !== undefined && "banned"];
      return `announced: ${joinParts([claimedMs > 0 && "claimed", ...blocks, isRecalled && "a revocation"]) || "no block"}`;
    });
  }
}
