/** What one limiter knows about the earlier groups of its rules. */
import type { Env } from "../../../platform/env.ts";
import { getHub } from "../../../platform/hub.ts";
import { withTimeout } from "../../../platform/timer.ts";
import {
  createOwnershipCheck,
  type EarlierGroup,
  type GroupSources,
  getHashId,
  listUses,
  selectEarlierGroups,
} from "../../../shared/entries/earlier-groups.ts";
import { FOREVER } from "../../../shared/forever.ts";
import { getSecretId, KeyHasher } from "../../../shared/keys/key.ts";
import { REGIONS, type Region } from "../../../shared/places/region.ts";
import { createSecretUse, encodeUses, type GroupList } from "../../../shared/protocol/groups.ts";
import { RuleIds } from "../../../shared/rules/ids/rule-ids.ts";
import { SITE_VERSION } from "../../../shared/rules/lists/site-bans.ts";
import type { Rule } from "../../../shared/rules/rule.ts";
import type { DerivedSecrets, EarlierSecret } from "../config/secret.ts";
import { countCall } from "../owners/call-budget.ts";
import type { WaitUntilContext } from "../owners/wait-until.ts";

/** Requests wait this long for another region's hub. It is as long as they wait for their own. */
const OTHER_HUB_WAIT_MS = 600;

/** If that hub does not reply either, another one is asked after this time. */
const OTHER_HUB_RETRY_MS = 30_000;

/** A URL can have 16 KB. The counts and top-ups of any further rules do not follow their clients. */
const USES_LENGTH_MAX = 12_000;

/** What a limiter has to know about the Worker's other limiters. */
export type WorkerIds = Pick<GroupSources, "ids" | "listWorkerRules">;

export class GroupDirectory {
  worker: WorkerIds;
  /** Changes whenever the groups do. */
  id = "";
  readonly #rules: readonly Rule[];
  readonly #secrets: DerivedSecrets;
  #known: Pick<GroupSources, "groups" | "uses" | "isAssumed"> | undefined;
  /** By the index of the rule. Most rules of a limiter are never used in one isolate. */
  #earlier: (readonly EarlierGroup[] | undefined)[] = [];
  #networkVersions = new Map<string, readonly string[]>();
  #query: string | undefined;
  /** The latest call to another region's hub. It is plain data, because a request cannot await the promise of another. */
  #lookup: { readonly at: number; hasEnded: boolean } | undefined;

  constructor(rules: readonly Rule[], secrets: DerivedSecrets) {
    this.#rules = rules;
    this.#secrets = secrets;
    this.worker = { ids: new RuleIds(), listWorkerRules: () => rules };
  }

  /** False until a hub has sent its first frame, or has named the groups. */
  get hasReply(): boolean {
    return this.id !== "" && this.id !== "unreachable";
  }

  get previousSecret(): Uint32Array | undefined {
    return this.#secrets.earlier.find(({ kind }) => kind === "previous")?.keys;
  }

  /** The earlier secrets that a site has used if it has just been upgraded, or has just rotated its secret. */
  get #likelySecrets(): readonly EarlierSecret[] {
    const { earlier, isDerived } = this.#secrets;
    return earlier.filter(({ kind }) => kind === "previous" || isDerived);
  }

  /** The parameters of a connection to a hub, each with a leading `&`. */
  get query(): string {
    const { keys } = this.#secrets;
    this.#query ??= [
      `&secret=${getSecretId(keys)}`,
      ...this.#likelySecrets.map((secret) => `&earlier=${getSecretId(secret.keys)}`),
      `&uses=${encodeUses(listUses(this.#rules, keys), USES_LENGTH_MAX)}`,
    ].join("");
    return `${this.#query}&groups=${this.id}`;
  }

  receive(list: GroupList): void {
    if (list.groups !== undefined && list.uses !== undefined) {
      this.#set(list.id, { groups: list.groups, uses: list.uses, isAssumed: false });
    }
  }

  /** Takes over what another limiter knows. */
  inherit(other: GroupDirectory): void {
    if (other.#known !== undefined) {
      this.#set(other.id, other.#known);
    }
  }

  /** Assumes that the likely secrets have entries, and are still in use. */
  #assume(): void {
    const { groups = [], uses: named = [] } = this.#known?.isAssumed === false ? this.#known : {};
    const uses = this.#likelySecrets.map((secret) => createSecretUse(getSecretId(secret.keys), FOREVER));
    this.#set("unreachable", { groups, uses: [...named, ...uses], isAssumed: true });
  }

  #set(id: string, known: Pick<GroupSources, "groups" | "uses" | "isAssumed">): void {
    if (id !== this.id) {
      this.id = id;
      this.#known = known;
      this.#earlier = [];
      this.#networkVersions = new Map();
    }
  }

  /**
   * Asks another region's hub for the groups, because the isolate's own hub has not replied. Returns true while requests
   * should wait for that.
   */
  askOtherHub(env: Env, own: Region, ctx: WaitUntilContext, now: number): boolean {
    if (this.#lookup === undefined || now >= this.#lookup.at + OTHER_HUB_RETRY_MS) {
      const isFirst = this.#lookup === undefined;
      const lookup = { at: now, hasEnded: !isFirst };
      this.#lookup = lookup;
      this.#assume();

      const others = REGIONS.filter((region) => region !== own);
      const region = others[Math.floor(Math.random() * others.length)] as Region;
      const ask = async (): Promise<void> => {
        const list = await withTimeout(
          countCall(ctx, async () => getHub(env, region).exchangeGroups([])),
          OTHER_HUB_RETRY_MS / 10,
        );
        if (list !== undefined && !this.hasReply) {
          this.receive(list);
        }
      };
      ctx.waitUntil(
        ask()
          .catch(() => {})
          .finally(() => (lookup.hasEnded = true)),
      );
    }
    return !this.#lookup.hasEnded && now < this.#lookup.at + OTHER_HUB_WAIT_MS;
  }

  /** Returns the indexes of a rule's counter for clients without a plan, and of the plans that have their own. */
  #listCounters(index: number): readonly [number, ...number[]] {
    const rules = this.#rules;
    const isFirst = (rule: Rule, at: number): boolean =>
      rule.name === rules[index]?.name && rules.findIndex(({ ruleId }) => ruleId === rule.ruleId) === at;
    return rules.flatMap((rule, at) => (isFirst(rule, at) ? at : [])) as [number, ...number[]];
  }

  /** Returns the groups from which clients bring something along. */
  listEarlier(index: number): readonly EarlierGroup[] {
    this.#earlier[index] ??= this.listAll(index).filter(({ role }) => role !== "foreign");
    return this.#earlier[index];
  }

  listAll(index: number): readonly EarlierGroup[] {
    const rule = this.#rules[index] as Rule;
    return this.#select(index, (counters, sources) =>
      rule.isCandidate ? [] : selectEarlierGroups(rule, counters, sources, Date.now()),
    );
  }

  /** Returns the earlier ids of a rule under which networks are banned. */
  listNetworkVersions(name: string): readonly string[] {
    let versions = this.#networkVersions.get(name);
    if (versions === undefined) {
      const index = this.#rules.findIndex((rule) => rule.name === name);
      versions = this.#select(index, (counters, sources) =>
        sources.groups
          .filter(({ isNetwork, version }) => isNetwork && version !== counters[0].ruleId)
          .filter(createOwnershipCheck(counters, sources))
          .map(({ version }) => version),
      );
      this.#networkVersions.set(name, versions);
    }
    return versions;
  }

  /** Returns the earlier secrets under which addresses are banned on the whole site. */
  listSiteSecrets(): readonly EarlierSecret[] {
    const { groups = [], isAssumed = false } = this.#known ?? {};
    const hashIds = groups.flatMap(({ isNetwork, hashId }) => (isNetwork && hashId) || []);
    return this.#secrets.earlier.filter(
      ({ keys }) =>
        isAssumed || (hashIds.length > 0 && hashIds.includes(getHashId(new KeyHasher(keys, SITE_VERSION)))),
    );
  }

  #select<Item>(
    index: number,
    select: (counters: readonly [Rule, ...Rule[]], sources: GroupSources) => readonly Item[],
  ): readonly Item[] {
    if (this.#known === undefined || index < 0) {
      return [];
    }
    const { keys, earlier } = this.#secrets;
    const counters = this.#listCounters(index).map((at) => this.#rules[at]) as [Rule, ...Rule[]];
    return select(counters, {
      ...this.#known,
      ...this.worker,
      secrets: [keys, ...earlier.map(({ keys }) => keys)],
    });
  }
}
