/**
 * A claim that a hub has dropped or that an owner has withheld is still covered: until it ends, isolates give its client no
 * local allowance.
 *
 * - A hub covers each claim that it has received, and whatever may be withheld under a cutoff that it has received.
 * - At least one hub covers a withheld claim. The others learn of the cutoff only from a later announcement.
 * - A restarted hub may lose only short claims, unless a write was pending.
 */

import { KnownClaims } from "../../../shared/isolate/claims/known-claims.ts";
import { getAvailableAt } from "../../../shared/isolate/view.ts";
import { parseTag } from "../../../shared/keys/key.ts";
import type { Account } from "../../../shared/owner/account.ts";
import { getAccountName } from "../../../shared/owner/accounts.ts";
import { getManualState } from "../../../shared/owner/bans/manual-state.ts";
import { getClaimEnd, type RetainedAnnouncement } from "../../../shared/protocol/announcements.ts";
import { getListTag } from "../../../shared/protocol/manual-state.ts";
import { isExactPolicy } from "../../../shared/rules/bounds/bound.ts";
import { epochMs } from "../../../shared/time.ts";
import type { Hub } from "../hub.ts";
import type { ExecutedCommand, Owner } from "../owner.ts";
import type { Request } from "../request.ts";
import { Checker, type Report } from "./checker.ts";
import type { GroundTruth } from "./ground-truth.ts";

/** A hub takes two ends that are this close for the same. */
const END_PRECISION_MS = 251;

/** A hub does not write a shorter claim. */
const WRITTEN_MS = 10_000 + END_PRECISION_MS;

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
  #hasLostWrite = false;

  constructor(truth: GroundTruth, report: Report, nothingFails: boolean) {
    super(truth, report);
    this.#nothingFails = nothingFails;
    this.#claims = new Map(truth.world.places.map(({ region }) => [truth.world.hub(region), new Map()]));
  }

  override onAnnouncementsAccepted(hub: Hub, announcements: readonly RetainedAnnouncement[]): void {
    const claims = this.#claims.get(hub);
    if (claims === undefined) {
      return;
    }
    const from = hub.clock.now();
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

  override onHubRestarted(hub: Hub, hasLostWrite: boolean): void {
    this.#hasLostWrite ||= hasLostWrite;
    const claims = this.#claims.get(hub);
    for (const [name, { from, end }] of claims ?? []) {
      if (hasLostWrite || end - from <= WRITTEN_MS + hub.clock.setBackMs) {
        claims?.delete(name);
      }
    }
    this.#checkHub(hub);
  }

  override onCommandExecuted(_owner: Owner, { account }: ExecutedCommand): void {
    if (account !== undefined) {
      this.#announcedEnds.set(account, getAnnouncedEnd(account));
    }
  }

  override onServed(owner: Owner, account: Account): void {
    const { policy, key, isWithheld } = account;
    const [end, now] = [getAnnouncedEnd(account), owner.clock.now()];
    const isNew = end > now && end !== this.#announcedEnds.get(account);
    this.#announcedEnds.set(account, end);
    // An exact rule and a listed client have no local allowance anyway.
    if (!isNew || !isWithheld || isExactPolicy(policy) || getManualState(account, now) !== undefined) {
      return;
    }
    const { tally } = this.truth.world;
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
    if (covering === 0 && !this.#hasLostWrite) {
      this.fail(`${owner.name} withheld a claim of ${end - now} ms, but no hub sheds for that long`);
    }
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
      const leased = slot < 0 ? 0 : (clients.getRecordAt(slot)?.lease.balance.getSpendable(now) ?? 0);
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
