/**
 * This month's usage under rules that record it: a bar for each day, and the clients with the highest usage.
 */
import { formatKey } from "../../../shared/keys/display.ts";
import type { LiveRule } from "../../../shared/protocol/dashboard-stream.ts";
import { type ApiAccess, fetchJson } from "./admin.ts";
import { byId, html, setAttribute, setText, svg } from "./dom.ts";
import { formatCompact, formatCount } from "./format.ts";
import { RuleSelect } from "./rule-choice.ts";

/** The maximum number of clients in the table. */
const ROWS_MAX = 20;
/** Collectors receive new data at this interval. */
const POLL_INTERVAL_MS = 10_000;
const HEIGHT = 100;
const DAY_MS = 86_400_000;

interface MonthUsage {
  readonly from: string;
  readonly to: string;
  readonly usage: readonly {
    readonly key: string;
    readonly from: string;
    readonly admitted: number;
    readonly denied: number;
  }[];
}

type UsageSum = [admitted: number, denied: number];

export class UsageCard {
  readonly #card = byId("usage-card", HTMLDetailsElement);
  readonly #rule = new RuleSelect("usage-rule", () => void this.#refresh());
  #access: ApiAccess | undefined;

  constructor() {
    this.#card.addEventListener("toggle", () => void this.#refresh());
    setInterval(() => {
      if (!document.hidden) void this.#refresh();
    }, POLL_INTERVAL_MS);
  }

  /** Hidden if no rule records usage. */
  draw(rules: Iterable<LiveRule>, access: ApiAccess | undefined): void {
    this.#access = access;
    const names = [
      ...new Set(Array.from(rules).flatMap(({ name, usage }) => (usage === true ? [name] : []))),
    ];
    this.#card.hidden = names.length === 0;
    this.#rule.setOptions(names);
  }

  /** Follows the rule selected elsewhere on the page. */
  select(rule: string | undefined): void {
    this.#rule.select(rule);
  }

  async #refresh(): Promise<void> {
    if (!this.#card.open || this.#rule.value === "" || this.#access === undefined) return;
    const { base, token } = this.#access;
    const url = `${base}v1/usage?rule=${encodeURIComponent(this.#rule.value)}`;
    try {
      this.#render((await fetchJson(url, { headers: { authorization: `Bearer ${token}` } })) as MonthUsage);
    } catch (error) {
      setText(byId("usage-hint", HTMLElement), error instanceof Error ? error.message : String(error));
    }
  }

  #render({ from, to, usage }: MonthUsage): void {
    const first = Date.parse(from);
    const days = Math.max(1, Math.ceil((Date.parse(to) - first) / DAY_MS));
    const byDay: UsageSum[] = Array.from({ length: days }, () => [0, 0]);
    const byKey = new Map<string, UsageSum>();
    const add = (sum: UsageSum | undefined, admitted: number, denied: number): void => {
      if (sum === undefined) return;
      sum[0] += admitted;
      sum[1] += denied;
    };
    for (const { key, from: day, admitted, denied } of usage) {
      add(byDay[Math.floor((Date.parse(day) - first) / DAY_MS)], admitted, denied);
      const sum = byKey.get(key) ?? [0, 0];
      byKey.set(key, sum);
      add(sum, admitted, denied);
    }
    this.#drawBars(byDay, first);
    const ranked = [...byKey].sort(([, a], [, b]) => b[0] - a[0] || b[1] - a[1]);
    byId("usage", HTMLElement).replaceChildren(
      ...ranked
        .slice(0, ROWS_MAX)
        .map(([key, [admitted, denied]]) =>
          html(
            "tr",
            {},
            html("td", {}, formatKey(key)),
            html("td", { class: "number" }, formatCount(admitted)),
            html("td", { class: "number" }, formatCount(denied)),
          ),
        ),
    );
    const truncatedNote =
      ranked.length > ROWS_MAX ? `The ${ROWS_MAX} that used most, of ${formatCount(ranked.length)}. ` : "";
    const hint =
      ranked.length === 0
        ? "Nothing was used this month."
        : `${truncatedNote}Since ${from.slice(0, 10)}, by UTC.`;
    setText(byId("usage-hint", HTMLElement), hint);
  }

  #drawBars(days: readonly UsageSum[], first: number): void {
    const highest = Math.max(1, ...days.map(([admitted, denied]) => admitted + denied));
    const chart = byId("usage-days", SVGSVGElement);
    const createBar = (kind: string, at: number, value: number, below: number): SVGElement => {
      const height = (HEIGHT * value) / highest;
      const y = String(HEIGHT - (HEIGHT * below) / highest - height);
      return svg("rect", { class: kind, x: String(at + 0.1), y, width: "0.8", height: String(height) });
    };
    setAttribute(chart, "viewBox", `0 0 ${days.length} ${HEIGHT}`);
    chart.replaceChildren(
      ...days.flatMap(([admitted, denied], at) => [
        createBar("requests", at, admitted, 0),
        createBar("denied", at, denied, admitted),
      ]),
    );
    const labels = days.flatMap(([admitted, denied], at) =>
      admitted + denied === 0
        ? []
        : [`${new Date(first + at * DAY_MS).toISOString().slice(8, 10)}: ${formatCompact(admitted)}`],
    );
    setAttribute(chart, "aria-label", `Used by day of the month. ${labels.join(", ")}`);
  }
}
