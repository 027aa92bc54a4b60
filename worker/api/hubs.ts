/** Calls to hubs: they tell news of clients, and are told of changes by hand. */
import type { Env } from "../../coordinator/env.ts";
import { within } from "../../coordinator/timer.ts";
import type { ClaimTold } from "../../shared/hub/claim-told.ts";
import { CLAIMS_LISTED_MAX } from "../../shared/hub/feed.ts";
import { REGIONS, type Region } from "../../shared/places/region.ts";
import { COMMAND_MAX } from "../../shared/protocol/commands.ts";
import type { Rule } from "../../shared/rules/rule.ts";
import type { StoryEvent } from "../../shared/telemetry/live.ts";
import type { Background } from "../owners/courier.ts";
import type { Claim } from "./answers.ts";
import type { ManualChange } from "./change-log.ts";
import { inTime } from "./command.ts";

export class Hubs {
  readonly #env: Env;
  readonly #background: Background;
  readonly #region: Region;

  /** @param region whose hub is asked */
  constructor(env: Env, background: Background, region: Region) {
    this.#env = env;
    this.#background = background;
    this.#region = region;
  }

  /** The story of a key as this region's hub has heard it, oldest first. @param tags as `AccountsByName.tagsOf` says */
  async story(tags: readonly string[]): Promise<readonly StoryEvent[]> {
    const hub = this.#env.REGION_HUB.getByName(this.#region, { locationHint: this.#region });
    const stories = await Promise.all(
      tags.map((name) => {
        const [version = "", tag = ""] = name.split(".");
        return inTime("the region's hub", () => hub.story(version, tag));
      }),
    );
    return stories.flat().toSorted((a, b) => a.at - b.at);
  }

  /** Keys whose owner counts for everyone, under these rules, as far as this region's hub has heard. Newest first. */
  async claims(rules: readonly Rule[]): Promise<readonly Claim[]> {
    const byVersion = new Map(rules.filter(({ sharesId }) => !sharesId).map((rule) => [rule.version, rule]));
    const hub = this.#env.REGION_HUB.getByName(this.#region, { locationHint: this.#region });
    const news = await inTime("the region's hub", () => hub.claims([...byVersion.keys()], CLAIMS_LISTED_MAX));
    return news.flatMap((item) => {
      const found = byVersion.get(item.ruleVersion);
      return found === undefined ? [] : [claimOf(item, found)];
    });
  }

  /** Tells the live page what somebody changed. @param shown how the client's key is shown */
  tell({ key, ...change }: ManualChange, shown = key): void {
    const told = { ...change, at: Date.now(), hash: key, key: shown };
    for (const region of REGIONS) {
      const hub = this.#env.REGION_HUB.getByName(region, { locationHint: region });
      // One keeps it, and the others what it replaces. A hub of an older release has no such call.
      const call = async () => (region === this.#region ? hub.changed(told) : hub.replaced(told));
      this.#background.waitUntil(within(call(), COMMAND_MAX).catch(() => undefined));
    }
  }
}

const claimOf = (news: ClaimTold, rule: Rule): Claim => ({
  rule: rule.name,
  ...(rule.plan?.name !== undefined && { plan: rule.plan.name }),
  key: news.label ?? news.key,
  claimedUntil: news.claimedUntil ?? null,
  blockedUntil: Math.max(news.fullUntil ?? 0, news.penaltyUntil ?? 0) || null,
});
