/**
 * Counts the calls of one rule that use another window. It records their usage under the base rule, and
 * follows that rule's mode.
 */

import { getVariantId } from "../../../shared/rules/ids/variant-id.ts";

import type { Rule } from "../../../shared/rules/rule.ts";
import { removeLocalQuota } from "../../../shared/rules/without-owners.ts";
import { type EpochMs, epochMs } from "../../../shared/time.ts";
import type { WorkingConfig } from "../config/config.ts";
import { Limiter, SMALL_TABLE } from "../limiter.ts";
import type { WaitUntilContext } from "../owners/wait-until.ts";

/** Holds 512 clients. An evicted client loses nothing, because its owner has its whole count. */
const MINIMAL_TABLE = { sets: 64, first: 4 };

export class WindowLimiter extends Limiter {
  readonly #base: Limiter;
  readonly #baseIndex: number;

  /**
   * @param baseIndex the index of the base rule
   * @param hasHub false for a limiter that may be discarded at any time. It asks the owner for every
   *   decision, and reports no metrics.
   */
  constructor(
    { limiter: base, parts }: WorkingConfig,
    baseIndex: number,
    rules: readonly Rule[],
    hasHub: boolean,
  ) {
    const { env, secrets, plugins } = parts;
    const builtIn = plugins.builtIn.filter(({ name }) => hasHub || name === "usage");
    super(
      env,
      hasHub ? rules : rules.map(removeLocalQuota),
      secrets,
      { ...plugins, builtIn, meter: base.plugins.forwardMeter?.(baseIndex, rules) },
      hasHub ? SMALL_TABLE : MINIMAL_TABLE,
    );

    this.#base = base;
    this.#baseIndex = baseIndex;
    this.hasHub = hasHub;
    this.clients.listed.isOutdated = !hasHub;
    this.connected = hasHub ? this.clients : base.clients;
    this.groups.worker = base.groups.worker;
  }

  override keepHubConnected(request: Request | undefined, now: EpochMs, ctx: WaitUntilContext): void {
    this.#base.keepHubConnected(request, now, ctx);
    this.#inheritChange(now);
    if (this.hasHub) {
      super.keepHubConnected(request, now, ctx);
    } else {
      this.clients.invalidateBlocks(now);
      this.groups.inherit(this.#base.groups);
    }
  }

  override catchUp(ctx: WaitUntilContext, extraMs?: number): Promise<void> | undefined {
    const waits = [this.#base.catchUp(ctx, extraMs), super.catchUp(ctx, extraMs)];
    const inherit = (): undefined => void this.#inheritChange(epochMs(Date.now()));
    return waits.some(Boolean) ? Promise.all(waits).then(inherit) : inherit();
  }

  /** A temporary limit is meant for the base rule's window, so only the other terms apply here. */
  #inheritChange(now: EpochMs): void {
    const change = this.#base.clients.localLimits[this.#baseIndex]?.latestChange;
    const inherited =
      change && this.rules.map((rule) => ({ ...change, limit: undefined, ruleVersion: getVariantId(rule) }));
    this.applyRuleChanges(inherited ?? [], now);
  }

  override flushOutbox(now: EpochMs, ctx: WaitUntilContext): void {
    this.#base.flushOutbox(now, ctx);
    if (this.hasHub) {
      super.flushOutbox(now, ctx);
    }
  }
}
