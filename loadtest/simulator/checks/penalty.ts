/** A client that is barred gets nothing: from its owner at once, and at an isolate from when that has heard of it. */
import type { Decision } from "../../../shared/isolate/decision.ts";
import type { Account } from "../../../shared/owner/account.ts";
import { getAccountName } from "../../../shared/owner/accounts.ts";
import type {
  Announcement,
  LeaseReply,
  LeaseRequest,
  LimitStatus,
} from "../../../shared/protocol/messages.ts";
import { after, durationMs, type EpochMs, NEVER } from "../../../shared/time.ts";
import type { Isolate } from "../isolate.ts";
import type { CarriedOut, Owner } from "../owner.ts";
import type { Request } from "../request.ts";
import { Checker } from "./checker.ts";
import { barredBy } from "./orders.ts";
import type { ClientTruth } from "./truth.ts";

/** What an isolate was told last of a client. */
interface Heard {
  readonly epoch: number;
  readonly version: number;
  /** Virtual time, ms. */
  readonly at: number;
  /** By the isolate's clock; NEVER if the client is not barred. */
  readonly until: EpochMs;
  /** The same in virtual time: by a clock that was put back, a bar seems to last longer than it does. */
  readonly overAt: number;
  /** How often it had forgotten the client by then. */
  readonly life: number;
  /** The notice that came at `at`: the first one of this bar. */
  readonly first: Said;
  /** When the last one came, in virtual time. */
  readonly lastAt: number;
}

type Said = Pick<LimitStatus, "epoch" | "version">;

const isOlder = (a: Said, b: Said): boolean => (a.epoch - b.epoch || a.version - b.version) < 0;

export class Penalty extends Checker {
  readonly name = "penalty";
  readonly #heard = new Map<Isolate, Map<ClientTruth, Heard>>();
  readonly #until = new WeakMap<Account, EpochMs>();
  /** The end of the last block by hand, and the change of the rule when the account was looked at before. */
  readonly #byHand = new WeakMap<Account, EpochMs>();
  readonly #changeIds = new WeakMap<Account, number | undefined>();

  override commanded({ name, clock }: Owner, done: CarriedOut): void {
    const until = barredBy(done);
    if (done.account === undefined || until === undefined) return;
    const before = this.#until.get(done.account) ?? NEVER;
    const { action } = done.command;
    if (action.kind === "block") this.#byHand.set(done.account, until);
    const isByHand = before === this.#byHand.get(done.account);
    if (action.kind === "override" && before > clock.now() && until !== before && isByHand)
      this.fail(`${name} barred by hand until ${before}, and after another limit until ${until}`);
    // Who waits may be denied at once, and be barred anew for that.
    if (until === NEVER && before > clock.now() && done.account.bannedUntil === before)
      this.fail(`${name} still bars a client until ${before} after a ${done.command.action.kind}`);
    this.#until.set(done.account, until);
  }

  /** It lasts as long as was said when it began, or by hand since. A change of the rule may lift a bar, but no block by hand. */
  override served({ name, clock }: Owner, account: Account): void {
    const before = this.#until.get(account) ?? NEVER;
    const { bannedUntil } = account;
    this.#until.set(account, bannedUntil);
    const mayBeLifted =
      this.#changeIds.get(account) !== account.change?.id && this.#byHand.get(account) !== before;
    this.#changeIds.set(account, account.change?.id);
    if (before > clock.now() && bannedUntil !== before && !mayBeLifted)
      this.fail(`${name} barred until ${before}, and then until ${bannedUntil}`);
  }

  override hears(isolate: Isolate, ask: LeaseRequest, answer: LeaseReply): void {
    const truth = this.truth.byAccount(getAccountName(ask));
    const record = truth && this.truth.recordOf(isolate, truth);
    // An answer that comes too late is not looked at, nor one to somebody it has forgotten.
    const isHeard = record?.source === ask.source && record.sender.call?.request.seq === answer.seq;
    if (truth !== undefined && isHeard && answer.kind === "granted")
      this.#learn(isolate, truth, answer, answer.credit > ask.credit);
  }

  override hearsNews(isolate: Isolate, news: Announcement): void {
    const truth = this.truth.byAccount(`${news.ruleVersion}.${news.key}`);
    if (truth === undefined) return;
    // Where all places are taken there may be none to remember a client that was not known.
    const { table } = isolate.clients;
    const isSure = this.truth.recordOf(isolate, truth) !== undefined || table.size < table.capacity;
    if (isSure) this.#learn(isolate, truth, news);
  }

  /** @param isGranted the owner gave credit with it, so an earlier bar was over: `Lending` checks that */
  #learn(
    isolate: Isolate,
    truth: ClientTruth,
    { epoch, version, barredMs = durationMs(0) }: LimitStatus,
    isGranted = false,
  ): void {
    const all = this.#heard.get(isolate) ?? new Map<ClientTruth, Heard>();
    this.#heard.set(isolate, all);
    const life = this.truth.timesForgotten(isolate, truth);
    const last = all.get(truth);
    const known = last?.life === life ? last : undefined;
    const said = { epoch, version };
    if (known !== undefined && isOlder(said, known)) {
      // A grant between two notices shows that they tell of two bars, with an unblock between them.
      if (isGranted && isOlder(known.first, said))
        all.set(truth, { ...known, at: known.lastAt, first: known });
      return;
    }
    const until = barredMs > 0 ? after(isolate.now(), barredMs) : NEVER;
    const { blockFor = Number.POSITIVE_INFINITY } = truth.rule;
    // What was barred before still is: it did not begin only now. A penalty that begins in the last moment of another is new.
    const isSame = known !== undefined && known.until > isolate.now() && until - known.until < blockFor / 2;
    const { now } = this.truth.world.agenda;
    const { at, first } = isSame && !isGranted ? known : { at: now, first: said };
    all.set(truth, { ...said, at, until, overAt: now + barredMs, life, first, lastAt: now });
  }

  override decided(request: Request, decision: Decision): void {
    const { isolate, client, at } = request;
    for (const index of this.truth.counting(request, decision)) {
      const truth = this.truth.of(index, client);
      const heard = this.#heard.get(isolate)?.get(truth);
      // Who came before may have been granted something before.
      if (heard?.life !== this.truth.timesForgotten(isolate, truth)) continue;
      const isOver = heard.until <= isolate.now() || heard.overAt <= this.truth.world.agenda.now;
      if (isOver || at <= heard.at) continue;
      if (truth.admissions.at(-1)?.isPaid === true)
        this.fail(
          `${isolate.name} admitted ${client}, who is barred under ${truth.rule.name} for ` +
            `${heard.until - isolate.now()} ms more, as it was told`,
        );
    }
  }
}
