/** Estimates how many clients another limit would have denied, from the clients that are counted exactly. */
import type { Accuracy, DemandTold, LiveRule } from "../../shared/telemetry/live.ts";
import type { Crowd } from "./crowd.ts";
import { byId, setAttribute, setText } from "./dom.ts";
import { answerOf } from "./hypothesis.ts";
import { customersOf, proposalOf } from "./proposal.ts";
import { RuleChoice } from "./rule-choice.ts";
import { quota } from "./words.ts";

/** A client's highest demand does not tell whether these algorithms deny it. */
const NO_ESTIMATE = ["token-bucket", "concurrent"];
const NOBODY: DemandTold = { share: 1, clients: 0, peaks: [] };

export class WhatIf {
  readonly #rule = new RuleChoice("what-rule", () => this.#begin());
  readonly #limit = byId("what-limit", HTMLInputElement);
  #rules = new Map<string, LiveRule>();
  #demands = new Map<string, DemandTold>();
  #limited = new Map<string, number>();
  #customersOf: (rule: string) => readonly number[] = () => [];

  constructor() {
    this.#limit.addEventListener("input", () => this.#tell());
  }

  draw(
    rules: Iterable<LiveRule>,
    accuracy: Accuracy | null,
    crowd: Pick<Crowd, "rules" | "lines">,
    now: number,
  ): void {
    this.#limited = new Map(crowd.rules.map(({ rule, clients }) => [rule, clients]));
    this.#customersOf = (rule) => customersOf(crowd, rule, now);
    this.#rules = new Map(Array.from(rules, (rule) => [rule.name, rule]));
    const told =
      accuracy?.rules.flatMap(({ rule, demand }) => (demand ? [[rule, demand] as const] : [])) ?? [];
    // A rule can limit clients before any of them is in the sample.
    const others = [...this.#limited.keys()].flatMap((rule) =>
      NO_ESTIMATE.includes(this.#rules.get(rule)?.algorithm ?? "") ? [] : [[rule, NOBODY] as const],
    );
    this.#demands = new Map([...others, ...told]);
    const names = [...this.#rules.keys()].filter((name) => this.#demands.has(name));
    byId("what-if", HTMLElement).hidden = names.length === 0;
    this.#rule.offer(names);
    this.#tell();
  }

  /** Follows the rule selected elsewhere on the page. */
  choose(rule: string | undefined): void {
    this.#rule.choose(rule);
  }

  /** Starts at the limit in force. */
  #begin(): void {
    const { limit = 1 } = this.#rules.get(this.#rule.value) ?? {};
    const [most = 1] = this.#demands.get(this.#rule.value)?.peaks ?? [];
    this.#limit.max = String(Math.max(2 * limit, Math.min(most, 10 * limit)));
    this.#limit.value = String(limit);
    this.#tell();
  }

  #tell(): void {
    const [rule, demand] = [this.#rules.get(this.#rule.value), this.#demands.get(this.#rule.value)];
    if (rule === undefined || demand === undefined) return;
    const limit = Number(this.#limit.value);
    const words = `${quota({ ...rule, limit })}${limit === rule.limit ? ", as now" : ""}`;
    setText(byId("what-quota", HTMLElement), words);
    setAttribute(this.#limit, "aria-valuetext", words);
    const now = limit <= rule.limit ? (this.#limited.get(rule.name) ?? 0) : 0;
    setText(byId("what-answer", HTMLElement), answerOf(demand, limit, now));
    const proposal = proposalOf(rule, demand, this.#customersOf(rule.name));
    setText(byId("what-proposal", HTMLElement), proposal.words);
    setText(byId("what-trial", HTMLElement), proposal.line);
  }
}
