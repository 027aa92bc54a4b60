/** Schedules temporary rule changes at random times. Every hub gets each change twice, the second time with a delay. */
import { type RuleChange, stampNextChange } from "../../shared/protocol/change.ts";
import { durationMs, epochMs } from "../../shared/time.ts";
import { drawBelow, type Random } from "../tools/random.ts";
import type { Plan } from "./plan.ts";
import type { World } from "./world.ts";

const TIMES = 5;
/** The maximum duration of a change, and the maximum delay of its duplicate. */
const LASTS_MS = 8_000;
const REPEATED_MS = 3_000;

const KINDS = ["lower", "lower", "lower", "higher", "higher", "block", "shadow", "off", "end"] as const;

/** @param random a stream that is used for nothing else */
export function changeRules(world: World, plan: Plan, from: number, random: Random): void {
  const made: RuleChange[] = [];
  for (let time = 0; time < TIMES; time += 1) {
    world.scheduler.at(from + random() * plan.lengthMs, () => {
      const kind = KINDS[drawBelow(random, KINDS.length)];
      // A decision names only one rule that would have rejected it, so the checkers can follow only one rule that is
      // not enforced.
      const index = kind === "shadow" ? 0 : drawBelow(random, plan.rules.length);
      const rule = plan.rules[kind === "off" ? 0 : index];
      if (rule === undefined) {
        return;
      }
      const lastsMs = durationMs(kind === "end" ? 0 : Math.ceil(random() * LASTS_MS));
      const known = made.filter(({ ruleVersion }) => ruleVersion === rule.ruleId);
      const change: RuleChange = {
        ...stampNextChange(known, lastsMs, epochMs(Math.floor(world.scheduler.now)), random()),
        ruleVersion: rule.ruleId,
        ...(kind === "lower" && { limit: drawBelow(random, rule.limit) }),
        ...(kind === "higher" && { limit: rule.limit + 1 + drawBelow(random, 3 * rule.limit) }),
        ...(kind === "block" && { blockForMs: durationMs(4_000) }),
        ...((kind === "shadow" || kind === "off") && { mode: kind }),
      };
      made.push(change);
      const place = drawBelow(random, plan.places.length);
      world.observer.onRuleChangeMade(change);
      world.tally.changes += 1;
      world.change(place, change);
      world.scheduler.after(random() * REPEATED_MS, () => world.change(place, change));
    });
  }
}
