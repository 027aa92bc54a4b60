/**
 * Estimates how many clients a different limit would have rejected, from the clients that are counted
 * exactly.
 */
import { findAlgorithm, isConcurrencyLimit } from "../../../shared/algorithms/table.ts";
import type { Accuracy, DemandSummary, LiveRule } from "../../../shared/protocol/dashboard-stream.ts";
import { byId, setAttribute, setText } from "./dom.ts";
import type { LimitedOverview } from "./limited-overview.ts";
import { formatQuota } from "./phrases.ts";
import { buildProposal, getCustomerDemands } from "./proposal.ts";
import { RuleSelect } from "./rule-choice.ts";
import { describeWhatIf } from "./what-if-text.ts";

/** For these algorithms, a client's peak demand does not determine whether it is rejected. */
const hasNoEstimate = (algorithm: string | undefined): boolean =>
  isConcurrencyLimit(algorithm) || findAlgorithm(algorithm)?.refillsEvenly === true;
const EMPTY_DEMAND: DemandSummary = { share: 1, clients: 0, peaks: [] };

export class WhatIf {
  readonly #rule = new RuleSelect("what-rule", () => this.#resetLimit());
  readonly #limit = byId("what-limit", HTMLInputElement);
  #rules = new Map<string, LiveRule>();
  #demands = new Map<string, DemandSummary>();
  #limited = new Map<string, number>();
  #getCustomerDemands: (rule: string) => readonly number[] = () => [];

  constructor() {
    this.#limit.addEventListener("input", () => this.#render());
  }

  draw(
    rules: Iterable<LiveRule>,
    accuracy: Accuracy | null,
    limitedOverview: Pick<LimitedOverview, "rules" | "lines">,
    now: number,
  ): void {
    this.#limited = new Map(limitedOverview.rules.map(({ rule, clients }) => [rule, clients]));
    this.#getCustomerDemands = (rule) => getCustomerDemands(limitedOverview, rule, now);
    this.#rules = new Map(Array.from(rules, (rule) => [rule.name, rule]));
    const sampled =
      accuracy?.rules.flatMap(({ rule, demand }) => (demand ? [[rule, demand] as const] : [])) ?? [];
    // A rule can limit clients before any of them is in the sample.
    const unsampled = [...this.#limited.keys()].flatMap((rule) =>
      hasNoEstimate(this.#rules.get(rule)?.algorithm) ? [] : [[rule, EMPTY_DEMAND] as const],
    );
    this.#demands = new Map([...unsampled, ...sampled]);
    const names = [...this.#rules.keys()].filter((name) => this.#demands.has(name));
    byId("what-if", HTMLElement).hidden = names.length === 0;
    this.#rule.setOptions(names);
    this.#render();
  }

  /** Follows the rule selected elsewhere on the page. */
  select(rule: string | undefined): void {
    this.#rule.select(rule);
  }

  /** Resets the slider to the limit that is in effect. */
  #resetLimit(): void {
    const { limit = 1 } = this.#rules.get(this.#rule.value) ?? {};
    const [peak = 1] = this.#demands.get(this.#rule.value)?.peaks ?? [];
    this.#limit.max = String(Math.max(2 * limit, Math.min(peak, 10 * limit)));
    this.#limit.value = String(limit);
    this.#render();
  }

  #render(): void {
    const [rule, demand] = [this.#rules.get(this.#rule.value), this.#demands.get(this.#rule.value)];
    if (rule === undefined || demand === undefined) return;
    const limit = Number(this.#limit.value);
    const label = `${formatQuota({ ...rule, limit })}${limit === rule.limit ? ", as now" : ""}`;
    setText(byId("what-quota", HTMLElement), label);
    setAttribute(this.#limit, "aria-valuetext", label);
    const limitedCount = limit <= rule.limit ? (this.#limited.get(rule.name) ?? 0) : 0;
    setText(byId("what-answer", HTMLElement), describeWhatIf(demand, limit, limitedCount));
    const proposal = buildProposal(rule, demand, this.#getCustomerDemands(rule.name));
    setText(byId("what-proposal", HTMLElement), proposal.words);
    setText(byId("what-trial", HTMLElement), proposal.line);
  }
}
