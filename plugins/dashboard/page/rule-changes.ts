/**
 * Temporary rule changes, which apply to all clients: the list of active changes, each with a button that
 * ends it, and the dialog that makes a change.
 */
import { formatKey } from "../../../shared/keys/display.ts";
import type { AttributedRuleChange, LiveRule } from "../../../shared/protocol/dashboard-stream.ts";
import { formatDuration } from "../../../shared/time.ts";
import { showActionResult } from "./action-result.ts";
import type { UnconfirmedRuleChange } from "./admin.ts";
import { byId, createKeyedList, html, setText } from "./dom.ts";
import { formatCount } from "./format.ts";
import { formatQuota, formatTimeOfDay } from "./phrases.ts";
import { getRuleKey } from "./state.ts";

export interface RuleChangesOptions {
  /**
   * Calls `POST /v1/rules/NAME`. Resolves to `undefined` once the change is made, and rejects with a message
   * for the operator.
   */
  post(rule: string, body: object): Promise<UnconfirmedRuleChange | undefined>;
}

/** A rule with all its plans, or one plan. */
interface RuleOrPlan {
  readonly rule: string;
  readonly plan?: string | undefined;
}

const formatTarget = ({ rule, plan }: RuleOrPlan): string =>
  plan === undefined ? rule : `${rule}, plan ${plan}`;

export class RuleChanges {
  readonly #options: RuleChangesOptions;
  readonly #dialog = byId("rule-change", HTMLDialogElement);
  readonly #target = byId("rule-change-rule", HTMLSelectElement);
  readonly #kind = byId("rule-change-kind", HTMLSelectElement);
  readonly #limit = byId("rule-change-limit", HTMLInputElement);
  readonly #block = byId("rule-change-block", HTMLSelectElement);
  readonly #submitButton = byId("rule-change-act", HTMLButtonElement);
  readonly #drawList: (changes: readonly AttributedRuleChange[]) => void;
  #deployed: readonly LiveRule[] = [];
  #changes: readonly AttributedRuleChange[] = [];
  #targets: readonly RuleOrPlan[] = [];
  #ruleFilter: string | undefined;
  #now = 0;
  /**
   * The confirmation value from the last refusal. It shows that the operator has seen the warning, and is
   * cleared when a field changes.
   */
  #confirm: number | undefined;

  constructor(options: RuleChangesOptions) {
    this.#options = options;
    const form = byId("rule-change-form", HTMLFormElement);
    byId("change-rule", HTMLButtonElement).addEventListener("click", () => this.#open("limit"));
    byId("rule-change-cancel", HTMLButtonElement).addEventListener("click", () => this.#dialog.close());
    form.addEventListener("input", () => this.#syncForm());
    form.addEventListener("submit", (event) => {
      event.preventDefault();
      void this.#submit();
    });
    this.#drawList = createKeyedList(
      byId("changed-rules", HTMLElement),
      ({ id, ruleVersion }) => `${id} ${ruleVersion}`,
      (change) => {
        const end = html("button", { type: "button", class: "changes" }, "End");
        end.setAttribute("aria-label", `End the change of ${formatTarget(change)}`);
        end.addEventListener("click", () => this.#open("end", change));
        return html("li", {}, html("span"), end);
      },
      ({ firstElementChild: label }, change) => {
        if (label) setText(label, this.#describe(change));
      },
    );
  }

  /** @param ruleFilter the rule that the dashboard is filtered to */
  draw(
    deployed: readonly LiveRule[],
    changes: readonly AttributedRuleChange[],
    ruleFilter: string | undefined,
    now: number,
  ): void {
    [this.#deployed, this.#changes, this.#ruleFilter, this.#now] = [deployed, changes, ruleFilter, now];
    byId("rule-changes", HTMLElement).hidden = changes.length === 0;
    this.#drawList(changes);
    if (this.#dialog.open) this.#showCurrentState();
  }

  #describe(change: AttributedRuleChange): string {
    const { who, by, limit, mode, blockForMs, until, ruleVersion } = change;
    const rule = this.#deployed.find((entry) => getRuleKey(entry) === ruleVersion);
    const effects = [
      limit !== undefined &&
        rule &&
        `admits ${formatQuota({ ...rule, limit })} instead of ${formatCount(rule.limit)}`,
      blockForMs !== undefined && `blocks for ${formatDuration(blockForMs)}`,
      mode !== undefined && (mode === "off" ? "is off" : "only watches"),
    ].filter(Boolean);
    const operator = formatKey(who ?? `token ${by}`);
    return `${operator}: ${formatTarget(change)} ${effects.join(" and ")} until ${formatTimeOfDay(until, this.#now)}`;
  }

  #open(kind: "limit" | "end", selected?: RuleOrPlan): void {
    const names = new Set(this.#deployed.map(({ name }) => name));
    this.#targets = [...names].flatMap((rule) => [
      { rule },
      ...this.#deployed.flatMap(({ name, plan }) =>
        name === rule && plan !== undefined ? { rule, plan } : [],
      ),
    ]);
    this.#target.replaceChildren(...this.#targets.map((entry) => html("option", {}, formatTarget(entry))));
    const { rule = this.#ruleFilter, plan } = selected ?? {};
    const index = this.#targets.findIndex((entry) => entry.rule === rule && entry.plan === plan);
    this.#target.selectedIndex = Math.max(0, index);
    this.#kind.value = kind;
    this.#limit.value = "";
    this.#block.value = "";
    this.#syncForm();
    this.#dialog.showModal();
    (kind === "end" ? this.#submitButton : this.#target).focus();
  }

  /** Updates the dialog to match its fields. */
  #syncForm(): void {
    const kind = this.#kind.value;
    this.#confirm = undefined;
    byId("rule-change-terms", HTMLElement).hidden = kind !== "limit";
    byId("rule-change-time", HTMLElement).hidden = kind === "end";
    this.#limit.disabled = kind !== "limit";
    this.#limit.required = this.#block.value === "";
    setText(this.#submitButton, kind === "end" ? "End the change" : "Change for everybody");
    this.#setMessage("");
    this.#showCurrentState();
  }

  #matchesTarget(name: string, plan: string | undefined): boolean {
    const target = this.#targets[this.#target.selectedIndex];
    return name === target?.rule && (target.plan === undefined || plan === target.plan);
  }

  /** Shows the rule's current state. A colleague's change appears here while the dialog is open. */
  #showCurrentState(): void {
    const rules = this.#deployed.filter(({ name, plan }) => this.#matchesTarget(name, plan));
    const changes = this.#changes.filter(({ rule, plan }) => this.#matchesTarget(rule, plan));
    const deployed = rules.map(
      (rule) => `${formatQuota(rule)}${rule.plan === undefined ? "" : ` (${rule.plan})`}`,
    );
    const lines = [`Deployed: ${deployed.join(", ")}`, ...changes.map((entry) => this.#describe(entry))];
    setText(byId("rule-change-now", HTMLElement), `${lines.join(". ")}.`);
  }

  #setMessage(text: string): void {
    setText(byId("rule-change-answer", HTMLElement), text);
  }

  #buildChangeFields(): object {
    const kind = this.#kind.value;
    if (kind === "end") return { seconds: 0 };
    const seconds = Number(byId("rule-change-seconds", HTMLSelectElement).value);
    if (kind !== "limit") return { seconds, mode: kind };
    return {
      seconds,
      ...(this.#limit.value !== "" && { limit: Number(this.#limit.value) }),
      ...(this.#block.value !== "" && { block_for: this.#block.value }),
    };
  }

  async #submit(): Promise<void> {
    const target = this.#targets[this.#target.selectedIndex];
    if (target === undefined || this.#submitButton.disabled) return;
    const who = byId("rule-change-who", HTMLInputElement).value.trim() || undefined;
    const isEnd = this.#kind.value === "end";
    const body = { ...this.#buildChangeFields(), plan: target.plan, who, confirm: this.#confirm };
    const fields = byId("rule-change-fields", HTMLFieldSetElement);
    // Disable the fields, because a refusal refers to the values as they were sent.
    fields.disabled = this.#submitButton.disabled = true;
    this.#setMessage("Asking all regions …");
    try {
      const unconfirmed = await this.#options.post(target.rule, body);
      if (unconfirmed === undefined) {
        showActionResult(
          `${formatTarget(target)} is ${isEnd ? "as deployed again" : "changed for everybody"}.`,
        );
        this.#dialog.close();
        return;
      }
      this.#confirm = unconfirmed.confirm;
      const impact =
        unconfirmed.clients > 0
          ? [`At least ${formatCount(unconfirmed.clients)} of its clients would be denied at once.`]
          : [];
      const replaced = unconfirmed.changes.map((entry) => `This replaces ${this.#describe(entry)}.`);
      this.#setMessage([...impact, ...replaced].join(" "));
      setText(this.#submitButton, isEnd ? "End it all the same" : "Change it all the same");
    } catch (error) {
      this.#setMessage((error as Error).message);
    } finally {
      fields.disabled = this.#submitButton.disabled = false;
      if (this.#dialog.open) this.#submitButton.focus();
    }
  }
}
