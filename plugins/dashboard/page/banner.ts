/** The banner that reports problems of the limiter itself, and the fallback that applies meanwhile. */
import { byId, setText } from "./dom.ts";
import { formatList, formatQuota, formatTimeOfDay } from "./phrases.ts";
import type { State } from "./state.ts";

/** Returns one message for each rule whose owners are unreachable from some POPs. Pure. */
export function describeOutages(state: State, now: number): readonly string[] {
  const byRule = new Map<string, { readonly pops: Set<string>; since: number }>();
  for (const { adrift } of state.limited.values()) {
    for (const { pop, rule, since } of adrift) {
      const known = byRule.get(rule) ?? { pops: new Set(), since };
      known.pops.add(pop);
      known.since = Math.min(known.since, since);
      byRule.set(rule, known);
    }
  }
  return Array.from(byRule, ([version, { pops, since }]) => {
    const rule = state.rules.get(version);
    const outage = `${formatList([...pops])} cannot reach who counts for ${rule?.name ?? version} since ${formatTimeOfDay(since, now)}.`;
    if (rule === undefined) return outage;
    const fallbackText = {
      local: `Meanwhile each isolate there counts alone, and admits ${formatQuota(rule)} of each client.`,
      open: "Meanwhile requests there that would have to be counted are admitted.",
      closed: "Meanwhile requests there that would have to be counted are answered 503.",
    };
    return `${outage} ${fallbackText[rule.onFailure ?? "local"]}`;
  });
}

export function drawBanner(sentences: readonly string[]): void {
  const banner = byId("banner", HTMLElement);
  banner.hidden = sentences.length === 0;
  setText(banner, sentences.join(" "));
}
