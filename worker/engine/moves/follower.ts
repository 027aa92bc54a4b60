/**
 * Decides when a client's account has to be brought along from an earlier group, and lets requests wait for that.
 * `follow-client.ts` has the steps. The hub's list shows who has entries, so most other clients cause no call.
 */
import type { Env } from "../../../platform/env.ts";
import { sleep } from "../../../platform/timer.ts";
import {
  appliesToKey,
  type EarlierGroup,
  getHashId,
  getKeyId,
  hasLongWindow,
} from "../../../shared/entries/earlier-groups.ts";
import { BLOCK_TTL } from "../../../shared/isolate/bans/blocks.ts";
import { type ListedClients, toListTag } from "../../../shared/isolate/bans/listed-clients.ts";
import type { ClientStore } from "../../../shared/isolate/clients/clients.ts";
import type { KeyHasher, KeyMessage } from "../../../shared/keys/key.ts";
import type { ActionByKind } from "../../../shared/protocol/commands.ts";
import type { AccountAddress } from "../../../shared/protocol/entries.ts";
import { getListTag, LIST_TAGS_MAX } from "../../../shared/protocol/manual-state.ts";
import type { Announcement } from "../../../shared/protocol/messages.ts";
import type { Place } from "../../../shared/protocol/move.ts";
import { canHaveCredits } from "../../../shared/rules/costs/credits.ts";
import type { CountedRequest } from "../../../shared/rules/keys/request-key.ts";
import type { Rule } from "../../../shared/rules/rule.ts";
import { durationMs, type EpochMs, epochMs } from "../../../shared/time.ts";
import { listDepositKeys } from "../credits/deposit-keys.ts";
import type { CreditHost } from "../credits/unused-credits.ts";
import type { IsolateLocation } from "../isolate-location.ts";
import type { NamedKey } from "../owners/named-key.ts";
import type { WaitUntilContext } from "../owners/wait-until.ts";
import { type Followed, type FollowOptions, followClient } from "./follow-client.ts";
import type { GroupDirectory } from "./group-directory.ts";
import { openAccount, type RemoteAccount } from "./remote-account.ts";

/** A request waits this long for all steps. With the rule's deadline, that is less than the Node client's timeout. */
const WAIT_MS = 3_000;
/** It waits longer while replies arrive at this interval. */
const REPLY_INTERVAL_MS = 1_500;
const POLL_MS = 10;
const RETRY_MS = 1_000;
/** A client that stays in an earlier group is looked up again after this time, in the background. */
const REFRESH_MS = 60_000;
/** They take about 2 MB. */
const ATTEMPTS_MAX = 16_384;

/** The parts of a limiter that its follower needs. */
export interface FollowerHost extends CreditHost {
  readonly groups: GroupDirectory;
  readonly location: IsolateLocation;
  /** The clients of the limiter that has the connection to the hub. */
  readonly connected: ClientStore;
}

/**
 * What a decision depends on. An `ordinary` request needs the ban, the override and a long count. The `whole` quota, with
 * top-ups and credits, matters once a request has been rejected, and for a call that asks the owner.
 */
export type Need = "ordinary" | "whole";

type RequestKeys = Pick<CountedRequest, "getKey"> & Partial<Pick<CountedRequest, "getKeyText">>;

/** A client under one rule. */
export interface ClientKey extends Pick<NamedKey, "label"> {
  readonly index: number;
  readonly key: KeyMessage;
}

/** Plain data, because a request cannot await the promise of another. */
interface FollowAttempt {
  readonly at: number;
  /** True if ordinary requests do not wait for it. */
  isBackground?: boolean;
  /** When an owner last replied. */
  repliedAt?: number;
  endedAt?: number;
  outcome?: "changed" | "unchanged" | "failed";
  hasLeftCredits?: boolean;
  /** The hash of the target, if credits have moved there. */
  creditsAt?: string | undefined;
  /** True if the source has announced a change since the attempt began. */
  isStale?: boolean;
}

/** Returns when an attempt that has not ended counts as failed. */
const getGiveUpTime = ({ at, repliedAt = 0 }: FollowAttempt): number =>
  Math.max(at + WAIT_MS, repliedAt + REPLY_INTERVAL_MS);

type Urge = Pick<FollowOptions, "takesAll" | "takesCredits">;

type Wait = readonly [rule: Rule, attempt: FollowAttempt];

export interface FollowResult {
  readonly hasChanged: boolean;
  /** The rules under which an earlier account could not be reached. */
  readonly failed: readonly Rule[];
}

export class Follower {
  readonly #env: Env;
  readonly #limiter: FollowerHost;
  /** The latest attempt for each source, by its list tag. */
  readonly #attempts = new Map<number, FollowAttempt>();

  constructor(env: Env, limiter: FollowerHost) {
    this.#env = env;
    this.#limiter = limiter;
  }

  onAnnouncement({ key, manual }: Announcement): void {
    const attempt = this.#attempts.size > 0 ? this.#attempts.get(getListTag(key)) : undefined;
    if (attempt !== undefined && (manual !== undefined || this.#listed.has(key))) {
      attempt.isStale = true;
    }
  }

  get #listed(): ListedClients {
    return this.#limiter.connected.listed;
  }

  #lacksList(now: EpochMs): boolean {
    return this.#limiter.connected.firstFrame?.isOverdue(now) === true;
  }

  /** True while the isolate waits for another region's hub to name the groups. */
  #isAskingHub(ctx: WaitUntilContext, now: EpochMs): boolean {
    const { groups, location } = this.#limiter;
    return (
      !groups.hasReply && this.#lacksList(now) && groups.askOtherHub(this.#env, location.region, ctx, now)
    );
  }

  /** Waits for the groups if the isolate's own hub has not replied. */
  async loadGroups(ctx: WaitUntilContext, until: number = Number.POSITIVE_INFINITY): Promise<void> {
    while (this.#isAskingHub(ctx, epochMs(Date.now())) && Date.now() < until) {
      await sleep(POLL_MS);
    }
  }

  /**
   * An ordinary request has already waited for its own hub, so it waits for another one only under a rule that fails
   * closed.
   */
  #waitsForGroups(indexes: readonly number[], need: Need, ctx: WaitUntilContext, now: EpochMs): boolean {
    return (
      this.#isAskingHub(ctx, now) &&
      (need === "whole" || indexes.some((index) => this.#limiter.rules[index]?.onFailure === "closed"))
    );
  }

  hasGroups(indexes: readonly number[]): boolean {
    return indexes.some((index) => this.#limiter.groups.listEarlier(index).length > 0);
  }

  /** True if the request has to call `follow` before it is decided. It may start lookups in the background. */
  isDue(
    indexes: readonly number[],
    request: RequestKeys,
    need: Need,
    ctx: WaitUntilContext,
    now: EpochMs,
  ): boolean {
    return (
      this.#waitsForGroups(indexes, need, ctx, now) ||
      this.#start(indexes, request, need, ctx, now) !== undefined
    );
  }

  /** @param since a change that has ended after this time is reported, whichever request has caused it */
  async follow(
    indexes: readonly number[],
    request: RequestKeys,
    need: Need,
    ctx: WaitUntilContext,
    since?: number,
  ): Promise<FollowResult> {
    const getDeadline = ({ deadline }: Rule): number => (deadline === "auto" ? WAIT_MS : deadline);
    const startedAt = Date.now();
    const deadlines = indexes.map((index) => getDeadline(this.#limiter.rules[index] as Rule));
    if (this.#waitsForGroups(indexes, need, ctx, epochMs(startedAt))) {
      await this.loadGroups(ctx, startedAt + Math.min(...deadlines));
    }

    const waits = this.#start(indexes, request, need, ctx, epochMs(Date.now()), since) ?? [];
    const isPending = ([rule, attempt]: Wait): boolean => {
      const isSilent = attempt.repliedAt === undefined && Date.now() >= attempt.at + getDeadline(rule);
      return attempt.endedAt === undefined && !isSilent && Date.now() < getGiveUpTime(attempt);
    };
    while (waits.some(isPending)) {
      await sleep(POLL_MS);
    }

    // A list that the hub has sent during the wait may be older than the move.
    for (const [, { creditsAt }] of waits) {
      if (creditsAt !== undefined) {
        this.#limiter.clients.listed.set(creditsAt, true);
      }
    }
    return {
      hasChanged: waits.some(([, { outcome }]) => outcome === "changed"),
      failed: waits.flatMap(([rule, { outcome = "failed" }]) => (outcome === "failed" ? rule : [])),
    };
  }

  /** Starts the attempts that are due. Returns those that concern the request, or `undefined` if there are none. */
  #start(
    indexes: readonly number[],
    request: RequestKeys,
    need: Need,
    ctx: WaitUntilContext,
    now: EpochMs,
    since: number = Number.POSITIVE_INFINITY,
  ): Wait[] | undefined {
    const { groups, rules, keyExtractors, keyLabels } = this.#limiter;
    let waits: Wait[] | undefined;
    for (const index of indexes) {
      for (const group of groups.listEarlier(index)) {
        const [rule, extractor] = [rules[index] as Rule, keyExtractors[index]];
        // A purchase may wait under another spelling of the key (`credits/unused-credits.ts`).
        const hasSpellings = extractor?.isPlain === false && canHaveCredits(rule);
        const spellings = hasSpellings
          ? listDepositKeys(extractor, request.getKeyText?.(index) ?? "")
          : NO_SPELLINGS;

        for (let at = -1; at < spellings.length; at++) {
          const text = at < 0 ? undefined : spellings[at];
          const key = text ?? request.getKey(index);
          const isDue =
            this.#isListed(group, index, key, now) ||
            (text === undefined &&
              this.#mayHaveUnlisted(group, index, key, need, now) &&
              this.#mayLookUp(group, index, key, need, now));
          if (!isDue) {
            continue;
          }

          const keyText = text ?? request.getKeyText?.(index);
          const label = keyText && keyLabels.formatLabel(keyText, rule);
          const client = { index, key, label };
          const attempt = this.#getAttempt(group, client, need, ctx, now, since);
          if (attempt !== undefined) {
            waits = [...(waits ?? []), [rule, attempt]];
          }
        }
      }
    }
    return waits;
  }

  /** True if the hub's lists show the client in this group, or may have left it out. This runs for every request. */
  #isListed(group: EarlierGroup, index: number, key: KeyMessage, now: EpochMs): boolean {
    const { rules, clients, connected } = this.#limiter;
    const { listed, knownClaims } = connected;
    const rule = rules[index] as Rule;
    const mayHaveAutoBan =
      rule.blockFor !== undefined && group.version === rule.ruleId && !knownClaims.isEmpty;
    if (!(group.isListed || mayHaveAutoBan) || !appliesToKey(group, key)) {
      return false;
    }

    group.hasher.tag(key);
    const tag = toListTag(group.hasher);
    // A command reaches all counters of a rule, so only a plan that was added later lacks the entry.
    if (group.role === "base") {
      return listed.hasTag(tag) && !listed.has((clients.hashers[index] as KeyHasher).hash(key));
    }
    const isListComplete = listed.table.size < LIST_TAGS_MAX && !this.#lacksList(now);
    const isListed = listed.hasTag(tag) || (group.isListed && !isListComplete);
    return isListed || (mayHaveAutoBan && knownClaims.getEnd(group.version, tag) > now);
  }

  /** True if the client may have something in this group that no hub lists, such as a count or a top-up. */
  #mayHaveUnlisted(group: EarlierGroup, index: number, key: KeyMessage, need: Need, now: EpochMs): boolean {
    const { rules, clients } = this.#limiter;
    const rule = rules[index] as Rule;
    const mayHaveAccount = now < group.unlistedUntil;
    if (group.role !== "counterpart" || !appliesToKey(group, key)) {
      return false;
    }
    if (need === "ordinary") {
      return mayHaveAccount && hasLongWindow(rule);
    }

    // The other version may just have taken the credits, or lifted a ban of which this group has a copy.
    const mayHaveQuota = canHaveCredits(rule)
      ? mayHaveAccount || now < group.usedUntil
      : mayHaveAccount && hasLongWindow(rule);
    return (
      mayHaveQuota ||
      (group.usedUntil > 0 && this.#listed.has((clients.hashers[index] as KeyHasher).hash(key)))
    );
  }

  /**
   * The first lookup of an unlisted client may wake a new owner, so it needs the isolate's budget for those. Without that, a
   * later request looks the client up. Its usage until then is added to the account that arrives.
   */
  #mayLookUp(group: EarlierGroup, index: number, key: KeyMessage, need: Need, now: EpochMs): boolean {
    const isFree =
      need === "whole" || group.owners > 0 || this.#attempts.has(getAttemptId(group, { index, key }));
    return isFree || this.#limiter.clients.tryLookup(index, key, now);
  }

  /** Returns the attempt that a request has to wait for, or whose outcome decides it. */
  #getAttempt(
    group: EarlierGroup,
    client: ClientKey,
    need: Need,
    ctx: WaitUntilContext,
    now: EpochMs,
    since: number,
  ): FollowAttempt | undefined {
    const last = this.#attempts.get(getAttemptId(group, client));
    const isInUse = now < group.usedUntil;
    const start = (): FollowAttempt =>
      this.#attempt(
        group,
        client,
        { takesAll: !last || !isInUse, takesCredits: need === "whole" || !last || !isInUse },
        ctx,
        now,
      );
    if (last === undefined) {
      return start();
    }

    const { endedAt = getGiveUpTime(last), outcome = "failed" } = last;
    if (endedAt > now) {
      // A request does not wait for a mere refresh.
      return last.isBackground && need === "ordinary" ? undefined : last;
    }
    if (outcome === "failed") {
      const failsClosed = this.#limiter.rules[client.index]?.onFailure === "closed";
      const attempt = now < endedAt + RETRY_MS ? last : start();
      attempt.isBackground = !failsClosed;
      return failsClosed || need === "whole" ? attempt : undefined;
    }

    const mayLackQuota = need === "whole" && (last.hasLeftCredits || (isInUse && now >= endedAt + BLOCK_TTL));
    if (last.isStale || mayLackQuota) {
      return start();
    }
    const mayChange = isInUse || this.#listed.hasTag(toListTag(group.hasher));
    if (mayChange && now >= endedAt + REFRESH_MS) {
      start().isBackground = true;
    }
    return endedAt >= since ? last : undefined;
  }

  #attempt(
    group: EarlierGroup,
    client: ClientKey,
    urge: Urge,
    ctx: WaitUntilContext,
    now: EpochMs,
  ): FollowAttempt {
    const attempt: FollowAttempt = { at: now };
    const tag = getAttemptId(group, client);
    this.#attempts.delete(tag);
    this.#attempts.set(tag, attempt);
    if (this.#attempts.size > ATTEMPTS_MAX) {
      this.#attempts.delete(this.#attempts.keys().next().value as number);
    }

    const hash = this.#limiter.clients.hashers[client.index]?.hash(client.key);
    const run = async (): Promise<void> => {
      const onReply = (): void => {
        attempt.repliedAt = Date.now();
      };
      const followed = await this.#run(group, client, urge, ctx, onReply).catch(() => undefined);
      attempt.endedAt = Date.now();
      attempt.outcome = followed === undefined ? "failed" : followed.hasChanged ? "changed" : "unchanged";
      attempt.hasLeftCredits = followed?.hasLeftCredits === true;
      attempt.creditsAt = followed?.hasMovedCredits ? hash : undefined;
      // The next attempt repeats these steps.
      await followed?.finish().catch(() => (attempt.isStale = true));
    };
    ctx.waitUntil(run());
    return attempt;
  }

  /**
   * Returns the groups in which a command has to look for the client.
   * @param asksAll true to include those in which the client can only have idempotency keys or a plan
   */
  listGroups({ index, key }: ClientKey, asksAll: boolean): readonly EarlierGroup[] {
    const now = epochMs(Date.now());
    const isNeeded = (group: EarlierGroup): boolean => {
      const isUsed = (asksAll && group.usedUntil > 0) || now < group.usedUntil;
      return (
        (isUsed && group.role === "counterpart" && appliesToKey(group, key)) ||
        this.#isListed(group, index, key, now) ||
        this.#mayHaveUnlisted(group, index, key, "whole", now)
      );
    };
    return this.#limiter.groups.listEarlier(index).filter(isNeeded);
  }

  /** Follows the client in these groups at once. Throws `Unavailable` if an earlier account cannot be reached. */
  followNow(
    groups: readonly EarlierGroup[],
    client: ClientKey,
    ctx: WaitUntilContext,
  ): Promise<(readonly [AccountAddress, Followed])[]> {
    const run = async (group: EarlierGroup): Promise<readonly [AccountAddress, Followed]> => {
      const followed = await this.#run(group, client, { takesAll: true, takesCredits: true }, ctx);
      await followed.finish();
      return [toPlace(group, client.key), followed];
    };
    return Promise.all(groups.map(run));
  }

  /** Returns the command with which the client's owner fetches its accounts from these groups. */
  buildGather(groups: readonly EarlierGroup[], { index, key }: ClientKey): ActionByKind<"gather"> {
    const { rules, clients } = this.#limiter;
    const [rule, hasher] = [rules[index] as Rule, clients.hashers[index] as KeyHasher];
    const plans = rules.filter(({ ruleId }) => ruleId === rule.ruleId);
    return {
      kind: "gather",
      place: toPlace(
        { ...rule, version: rule.ruleId, hasher, hashId: getHashId(hasher), keyId: getKeyId(rule) },
        key,
      ),
      sources: groups.map((group) => ({
        ...toPlace(group, key),
        // An isolate that has been disconnected does not know whether the group has come into use again.
        retires: Date.now() >= group.idleAt && !this.#listed.isOutdated,
      })),
      planLimits: groups.some(({ version }) => version !== rule.ruleId)
        ? plans.map(({ plan, sharesId, limit }) => [(sharesId && plan?.name) || "", limit])
        : undefined,
    };
  }

  async #run(
    group: EarlierGroup,
    client: ClientKey,
    urge: Urge,
    ctx: WaitUntilContext,
    onReply?: () => void,
  ): Promise<Followed> {
    const rule = this.#limiter.rules[client.index] as Rule;
    const open = <Address extends AccountAddress>(
      address: Address,
      label?: string,
    ): RemoteAccount<Address> => {
      const account = openAccount(this.#env, rule, address, ctx, { label });
      return { ...account, call: (action) => account.call(action).finally(onReply) };
    };

    const gather = this.buildGather([group], client);
    const [source, target] = [open(toPlace(group, client.key)), open(gather.place, client.label)];
    const followed = await followClient({ ...urge, source, target, role: group.role, gather, open });

    const { entries, hasChanged, hasMoved, hasMovedCredits } = followed;
    const hasEntry = (entries.ban ?? entries.override) !== undefined;
    if (hasEntry || hasChanged || hasMoved) {
      this.noteArrival(gather.place, hasEntry || hasMovedCredits);
    }
    return followed;
  }

  /** Makes this isolate ask the client's owner, even if the owner's announcement is late. */
  noteArrival({ version, hash }: AccountAddress, isListed: boolean): void {
    const { clients } = this.#limiter;
    const now = epochMs(Date.now());
    if (isListed) {
      clients.listed.set(hash, true);
    }
    clients.knownClaims.set(version, hash, durationMs(REFRESH_MS), now);
    clients.findRecord(hash)?.lease.blocks.invalidate(now);
  }
}

const NO_SPELLINGS: readonly string[] = [];

/** An attempt is found by the list tag of its source. Several plans can have the same base, so theirs get other numbers. */
const getAttemptId = (
  { hasher, role }: EarlierGroup,
  { index, key }: Pick<ClientKey, "index" | "key">,
): number => {
  hasher.tag(key);
  return toListTag(hasher) + (role === "base" ? index : 0);
};

const toPlace = (
  {
    version,
    owners,
    hasher,
    hashId,
    keyId,
  }: Pick<EarlierGroup, "version" | "owners" | "hasher" | "hashId" | "keyId">,
  key: KeyMessage,
): Place => ({ version, owners, hash: hasher.hash(key), hashId, keyId });
