/** A banned client gets no grant from its owner, and is rejected by every isolate that has received the ban. */
import type { Decision } from "../../../shared/isolate/decision.ts";
import { type Account, getBannedUntil } from "../../../shared/owner/account.ts";
import { getAccountName } from "../../../shared/owner/accounts.ts";
import type {
  Announcement,
  LeaseReply,
  LeaseRequest,
  LimitStatus,
} from "../../../shared/protocol/messages.ts";
import { after, durationMs, type EpochMs, NEVER } from "../../../shared/time.ts";
import type { Isolate } from "../isolate.ts";
import type { ExecutedCommand, Owner } from "../owner.ts";
import type { Request } from "../request.ts";
import { Checker } from "./checker.ts";
import { endsAutoBan, getManualBanEnd } from "./command-history.ts";
import type { ClientHistory } from "./ground-truth.ts";

/** The latest status of a client that an isolate has received. */
interface ReceivedStatus {
  readonly epoch: number;
  readonly version: number;
  /** Virtual time, ms. */
  readonly at: number;
  /** The end of the ban by the isolate's clock, or NEVER if there is none. */
  readonly until: EpochMs;
  /** The same in virtual time. On a clock that was set back, a ban appears to last longer than it does. */
  readonly overAt: number;
  /** How often the isolate had evicted the client by then. */
  readonly generation: number;
  /** The first status of this ban, which arrived at `at`. */
  readonly first: StatusVersion;
  /** The virtual time at which the latest status arrived. */
  readonly lastAt: number;
}

type StatusVersion = Pick<LimitStatus, "epoch" | "version">;

const isOlder = (a: StatusVersion, b: StatusVersion): boolean =>
  (a.epoch - b.epoch || a.version - b.version) < 0;

export class BansEnforced extends Checker {
  readonly name = "bans-enforced";
  readonly #received = new Map<Isolate, Map<ClientHistory, ReceivedStatus>>();
  readonly #until = new WeakMap<Account, EpochMs>();
  /** The end of the manual ban that the commands have ordered. */
  readonly #manualBanEnd = new WeakMap<Account, EpochMs>();
  /** The newest rule change that had been delivered when the account was last checked. */
  readonly #changeIds = new WeakMap<Account, number>();

  override onAccountLoaded(_owner: Owner, account: Account): void {
    this.#manualBanEnd.set(account, this.truth.getStandingOrders(account).banEnd);
  }

  override onCommandExecuted({ name, clock }: Owner, { command, reply, account }: ExecutedCommand): void {
    const { action } = command;
    const ordered = getManualBanEnd(action);
    const mayChangeBan = ordered !== undefined || endsAutoBan(action) || action.kind === "override";
    if (account === undefined || "error" in reply || !mayChangeBan) {
      return;
    }

    const [before, until] = [this.#until.get(account) ?? NEVER, getBannedUntil(account)];
    const manualEnd = ordered ?? this.#manualBanEnd.get(account) ?? NEVER;
    this.#manualBanEnd.set(account, manualEnd);
    this.#until.set(account, until);

    const isManualBanChanged = action.kind === "block" ? until !== manualEnd : until < manualEnd;
    if (manualEnd > clock.now() && isManualBanChanged) {
      this.fail(`${name} has a ban until ${until} instead of ${manualEnd} after the command ${action.kind}`);
    }
    // A waiting request may be rejected immediately, and cause a new ban.
    if (endsAutoBan(action) && before > Math.max(clock.now(), manualEnd) && until === before) {
      this.fail(`${name} still bans a client until ${before} after a ${action.kind}`);
    }
  }

  /** A ban keeps its end unless a command changes it. A rule change may lift an automatic ban, but not a manual one. */
  override onServed({ name, clock }: Owner, account: Account): void {
    const before = this.#until.get(account) ?? NEVER;
    const bannedUntil = getBannedUntil(account);
    this.#until.set(account, bannedUntil);
    const changeId = this.truth.getDeliveredChange(account);
    const mayBeLifted =
      this.#changeIds.get(account) !== changeId && this.#manualBanEnd.get(account) !== before;
    this.#changeIds.set(account, changeId);
    if (before > clock.now() && bannedUntil !== before && !mayBeLifted) {
      this.fail(`${name} changed the end of a ban from ${before} to ${bannedUntil}`);
    }
  }

  override onReplyReceived(isolate: Isolate, leaseRequest: LeaseRequest, reply: LeaseReply): void {
    const history = this.truth.byAccount(getAccountName(leaseRequest));
    const record = history && this.truth.findRecord(isolate, history);
    // An isolate ignores a reply that is outdated, or that belongs to an evicted record.
    const isReceived =
      record?.source === leaseRequest.source && record.sender.call?.request.seq === reply.seq;
    if (history !== undefined && isReceived && reply.kind === "granted") {
      this.#recordStatus(isolate, history, reply, reply.credit > leaseRequest.credit);
    }
  }

  override onAnnouncementReceived(isolate: Isolate, announcement: Announcement): void {
    const history = this.truth.byAccount(`${announcement.ruleVersion}.${announcement.key}`);
    if (history === undefined) {
      return;
    }
    // A full table may have no slot for an unknown client.
    const { table } = isolate.clients;
    const isSure = this.truth.findRecord(isolate, history) !== undefined || table.size < table.capacity;
    if (isSure) {
      this.#recordStatus(isolate, history, announcement);
    }
  }

  /**
   * @param isGranted true if the status came with a grant, so that any earlier ban had ended. `GrantsWithinLimit`
   * checks that.
   */
  #recordStatus(
    isolate: Isolate,
    history: ClientHistory,
    { epoch, version, barredMs = durationMs(0) }: LimitStatus,
    isGranted = false,
  ): void {
    const all = this.#received.getOrInsertComputed(isolate, () => new Map());
    const generation = this.truth.countEvictions(isolate, history);
    const last = all.get(history);
    const known = last?.generation === generation ? last : undefined;
    const statusVersion = { epoch, version };
    if (known !== undefined && isOlder(statusVersion, known)) {
      // A grant between two statuses shows that they belong to two bans, with an unblock between them.
      if (isGranted && isOlder(known.first, statusVersion)) {
        all.set(history, { ...known, at: known.lastAt, first: known });
      }
      return;
    }
    const until = barredMs > 0 ? after(isolate.now(), barredMs) : NEVER;
    const { blockFor = Number.POSITIVE_INFINITY } = history.rule;
    // An ongoing ban keeps its start. An automatic ban that starts just as another one ends is a new one.
    const isSame = known !== undefined && known.until > isolate.now() && until - known.until < blockFor / 2;
    const { now } = this.truth.world.scheduler;
    const { at, first } = isSame && !isGranted ? known : { at: now, first: statusVersion };
    all.set(history, { ...statusVersion, at, until, overAt: now + barredMs, generation, first, lastAt: now });
  }

  override onDecision(request: Request, decision: Decision): void {
    const { isolate, client, at } = request;
    for (const index of this.truth.listChargedRules(request, decision)) {
      const history = this.truth.of(index, client);
      const received = this.#received.get(isolate)?.get(history);
      // A request that arrived earlier may have been granted before the ban.
      if (received?.generation !== this.truth.countEvictions(isolate, history)) {
        continue;
      }
      const isOver = received.until <= isolate.now() || received.overAt <= this.truth.world.scheduler.now;
      if (isOver || at <= received.at) {
        continue;
      }
      if (history.admissions.at(-1)?.isCovered === true) {
        this.fail(
          `${isolate.name} allowed ${client}, which is banned under ${history.rule.name} for ` +
            `${received.until - isolate.now()} ms more, according to a message that it has received`,
        );
      }
    }
  }
}
