/**
 * A claim that a hub has dropped or that an owner has withheld is still covered: until it ends, isolates give its client no
 * local allowance.
 *
 * - A hub covers each claim that it has received, and whatever may be withheld under a cutoff that it has received.
 * - At least one hub covers a withheld claim. The others learn of the cutoff only from a later announcement.
 * - If a refused isolate has assumed that cutoff, its hub covers the claim from when it accepts the isolate again. The
 *   isolate passes the cutoff on only while it is being refused.
 * - A restarted hub may lose only short claims, unless it has received announcements faster than it may write.
 */

import { WRITE_BURST, WRITE_INTERVAL } from "../../../coordinator/hub/claims/claim-store.ts";
import { KnownClaims } from "../../../shared/isolate/claims/known-claims.ts";
import { getAvailableAt } from "../../../shared/isolate/view.ts";
import { parseTag } from "../../../shared/keys/key.ts";
import type { Account } from "../../../shared/owner/account.ts";
import { getAccountName } from "../../../shared/owner/accounts.ts";
import { getClaimEnd, type RetainedAnnouncement } from "../../../shared/protocol/announcements.ts";
import { getListTag } from "../../../shared/protocol/manual-state.ts";
import type { Announcement, LeaseReply, LeaseRequest } from "../../../shared/protocol/messages.ts";
import { epochMs } from "../../../shared/time.ts";
import type { Hub } from "../hub.ts";
import type { SocketEnd } from "../hub-socket.ts";
import type { Isolate } from "../isolate.ts";
import type { ExecutedCommand, Owner } from "../owner.ts";
import type { Request } from "../request.ts";
import { Checker, type Report } from "./checker.ts";
import type { GroundTruth } from "./ground-truth.ts";

/** A hub takes two ends that are this close for the same. */
const END_PRECISION_MS = 251;

/** A hub does not write a shorter claim. */
const WRITTEN_MS = 10_000 + END_PRECISION_MS;

/** An isolate counts as being refused for this long after a refusal, by its clock. */
const REFUSED_MS = 10_000;

/** An isolate whose hub has refused it, and has not accepted it since. */
interface Refusal {
  /** The latest refusal, by the isolate's clock. */
  readonly at: number;
  /** The accounts whose owners it has sent a cutoff since the first refusal. */
  readonly accounts: Set<string>;
  /** Their withheld claims that no hub covers, with ends in virtual time. */
  readonly withheld: Map<string, { readonly ruleVersion: string; readonly end: number }>;
}

interface Claim {
  readonly ruleVersion: string;
  /** `undefined` for a cutoff or a withheld claim, which only shedding can cover. */
  readonly key: string | undefined;
  /** Both are by the hub's clock. */
  readonly from: number;
  readonly end: number;
}

const isCovered = (known: KnownClaims, { ruleVersion, key, end }: Claim, slackMs: number): boolean =>
  known.isShedding(ruleVersion, epochMs(end - slackMs)) ||
  (key !== undefined && known.getEnd(ruleVersion, getListTag(key)) > end - slackMs);

const getSlackMs = ({ clock }: Hub): number => END_PRECISION_MS + Math.ceil(clock.setBackMs);

const getAnnouncedEnd = ({ announced }: Account): number =>
  Math.max(announced.claimedUntil, announced.bannedUntil);

export class ClaimsCovered extends Checker {
  readonly name = "claims-covered";
  readonly #nothingFails: boolean;
  /** The claims that each hub with isolates has to cover, by account name. A cutoff is under its rule's version. */
  readonly #claims: ReadonlyMap<Hub, Map<string, Claim>>;
  readonly #announcedEnds = new WeakMap<Account, number>();
  /** When each hub has received announcements since its start, by its clock. */
  readonly #receivedAt = new Map<Hub, number[]>();
  /** The most that each source's last lease request, or the reply to it, leaves to spend. */
  readonly #leases = new Map<string, { readonly seq: number; readonly cost: number }>();
  readonly #refusals = new Map<SocketEnd, Refusal>();
  #hasLostWrite = false;

  constructor(truth: GroundTruth, report: Report, nothingFails: boolean) {
    super(truth, report);
    this.#nothingFails = nothingFails;
    this.#claims = new Map(truth.world.places.map(({ region }) => [truth.world.hub(region), new Map()]));
  }

  override onAnnouncementsAccepted(hub: Hub, announcements: readonly RetainedAnnouncement[]): void {
    const [claims, from] = [this.#claims.get(hub), hub.clock.now()];
    if (claims === undefined) {
      return;
    }
    const times = this.#receivedAt.getOrInsert(hub, []);
    times.push(from);

    for (const item of announcements) {
      const { ruleVersion, key, cutoff } = item;
      claims.set(`${ruleVersion}.${key}`, { ruleVersion, key, from, end: getClaimEnd(item) });
      if (cutoff !== undefined) {
        claims.set(ruleVersion, {
          ruleVersion,
          key: undefined,
          from,
          end: from + cutoff.forMs + cutoff.claimMs,
        });
      }
    }
    this.#checkHub(hub);
  }

  override onHubRestarted(hub: Hub, wasWritePending: boolean): void {
    const hasLostWrite = wasWritePending && this.#mayDelayWrite(hub);
    this.#receivedAt.delete(hub);
    this.#hasLostWrite ||= hasLostWrite;
    const claims = this.#claims.get(hub);
    for (const [name, { from, end }] of claims ?? []) {
      if (hasLostWrite || end - from <= WRITTEN_MS + hub.clock.setBackMs) {
        claims?.delete(name);
      }
    }
    this.#checkHub(hub);
  }

  /** True if the announcements can have used up a hub's budget of writes. It tries again within two intervals. */
  #mayDelayWrite(hub: Hub): boolean {
    const refilledUntil = hub.clock.now() - 2 * WRITE_INTERVAL - hub.clock.setBackMs;
    const times = this.#receivedAt.get(hub) ?? [];
    return times.some(
      (at, place) => times.length - place > WRITE_BURST + Math.max(0, refilledUntil - at) / WRITE_INTERVAL,
    );
  }

  override onConnectionRefused(isolate: Isolate): void {
    const { accounts = new Set<string>(), withheld = new Map() } = this.#refusals.get(isolate) ?? {};
    this.#refusals.set(isolate, { at: isolate.now(), accounts, withheld });
  }

  override onConnectionAccepted(hub: Hub, isolate: SocketEnd): void {
    const refusal = this.#refusals.get(isolate);
    if (refusal === undefined) {
      return;
    }
    this.#refusals.delete(isolate);

    const from = hub.clock.now();
    this.#receivedAt.getOrInsert(hub, []).push(from);
    for (const [name, { ruleVersion, end }] of refusal.withheld) {
      const claim = { ruleVersion, key: undefined, from, end: from + end - this.truth.world.scheduler.now };
      this.#claims.get(hub)?.set(name, claim);
    }
    this.#checkHub(hub);
  }

  override onLeaseRequestSent(isolate: Isolate, request: LeaseRequest, again: boolean): void {
    const { source, seq, credit, spent, sample, cutoff } = request;
    if (!again && sample === undefined) {
      this.#leases.set(source, { seq, cost: credit - spent });
    }

    const refusal = this.#refusals.get(isolate);
    if (cutoff === undefined || refusal === undefined) {
      return;
    }
    refusal.accounts.add(getAccountName(request));
    if (!again && isolate.now() - refusal.at > REFUSED_MS) {
      this.fail(`${isolate.name} still passes on a cutoff, although its hub no longer refuses it`);
    }
  }

  override onReplyReceived(_isolate: Isolate, { source, spent }: LeaseRequest, reply: LeaseReply): void {
    if (reply.kind === "granted" && reply.seq === this.#leases.get(source)?.seq) {
      this.#leases.set(source, { seq: reply.seq, cost: reply.credit - spent });
    }
  }

  override onAccountLoaded(_owner: Owner, account: Account): void {
    this.#announcedEnds.set(account, getAnnouncedEnd(account));
  }

  override onCommandExecuted(_owner: Owner, { account }: ExecutedCommand): void {
    if (account !== undefined) {
      this.#announcedEnds.set(account, getAnnouncedEnd(account));
    }
  }

  override onServed(owner: Owner, account: Account, announcements: readonly Announcement[]): void {
    const { policy, key } = account;
    const [end, now] = [getAnnouncedEnd(account), owner.clock.now()];
    const isNew = end > now && end !== this.#announcedEnds.get(account);
    this.#announcedEnds.set(account, end);
    const isSent = announcements.some(
      (one) =>
        one.key === key &&
        one.ruleVersion === policy.version &&
        now + Math.max(one.claimedMs, one.barredMs ?? 0) >= end,
    );
    if (!isNew || isSent || !this.#hasLocalAllowance(account, now)) {
      return;
    }

    const { tally, scheduler } = this.truth.world;
    const name = getAccountName({ rule: policy, key });
    let covering = 0;
    for (const [hub, claims] of this.#claims) {
      const from = hub.clock.now();
      const claim = { ruleVersion: policy.version, key: undefined, from, end: from + end - now };
      if (!isCovered(this.#connect(hub), claim, getSlackMs(hub))) {
        continue;
      }
      claims.set(name, claim);
      covering += 1;
    }
    tally.withholdingWorlds = 1;
    if (covering < this.#claims.size) {
      tally.partlySheddingWorlds = 1;
    }
    if (covering > 0 || this.#hasLostWrite) {
      return;
    }

    const refusals = [...this.#refusals.values()].filter(({ accounts }) => accounts.has(name));
    for (const { withheld } of refusals) {
      withheld.set(name, { ruleVersion: policy.version, end: scheduler.now + end - now });
    }
    if (refusals.length === 0) {
      this.fail(`${owner.name} withheld a claim of ${end - now} ms, but no hub sheds for that long`);
    }
  }

  /** False under an exact rule, and for a client that a command has put on a list. */
  #hasLocalAllowance(account: Account, now: number): boolean {
    const rule = this.truth.findHistory(account)?.rule;
    const { banEnd, override } = this.truth.getStandingOrders(account);
    const isExact = rule !== undefined && this.truth.getUnreportedAllowance(rule) === 0;
    return !isExact && Math.max(banEnd, override?.until ?? 0) <= now;
  }

  /** A connected isolate has nothing but its lease for a client whose claim its hub covers. */
  override onDecision({ isolate, client, rules }: Request): void {
    const { world, propagationMs } = this.truth;
    const settledAt = world.scheduler.now - propagationMs;
    const region = world.places[isolate.place]?.region;
    if (
      !this.#nothingFails ||
      region === undefined ||
      this.truth.getLastDisconnectedAt(isolate) > settledAt
    ) {
      return;
    }
    const [{ clients }, now] = [isolate, isolate.now()];
    for (const index of rules) {
      const { account, key, rule } = this.truth.of(index, client);
      const claim = this.#claims.get(world.hub(region))?.get(account);
      if (claim === undefined || claim.from > settledAt || claim.end - END_PRECISION_MS <= now) {
        continue;
      }
      const { hi, lo } = parseTag(key);
      const slot = clients.table.lookup(hi, lo);
      const record = slot < 0 ? undefined : clients.getRecordAt(slot);
      const granted = this.#leases.get(record?.source ?? "")?.cost ?? 0;
      const leased = Math.min(granted, record?.lease.balance.getSpendable(now) ?? 0);
      if (slot >= 0 && getAvailableAt(clients, slot, now) > Math.max(0, leased)) {
        this.fail(`${isolate.name} has a local allowance for ${client}, which is claimed under ${rule.name}`);
      }
    }
  }

  #checkHub(hub: Hub): void {
    const [known, now, slackMs] = [this.#connect(hub), hub.clock.now(), getSlackMs(hub)];
    for (const [name, claim] of this.#claims.get(hub) ?? []) {
      const { ruleVersion, key, end } = claim;
      if (end - slackMs <= now) {
        continue;
      }
      if (key !== undefined && known.getEnd(ruleVersion, getListTag(key)) <= now) {
        this.truth.world.tally.droppingWorlds = 1;
      }
      if (!isCovered(known, claim, slackMs)) {
        this.fail(`a hub does not tell new isolates that ${name} counts as claimed for ${end - now} ms more`);
      }
    }
  }

  /** Returns what an isolate would know if it connected now. */
  #connect(hub: Hub): KnownClaims {
    const { claimTable, shedding = [] } = hub.peekFirstFrame();
    const known = new KnownClaims();
    known.onFrame(claimTable, hub.clock.now());
    for (const rule of shedding) {
      known.shed(rule, hub.clock.now());
    }
    if (shedding.length > 0) {
      this.truth.world.tally.sheddingWorlds = 1;
    }
    return known;
  }
}
