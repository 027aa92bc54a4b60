/** Rules that are changed for everybody: those in force, each with a button that ends it, and the dialog that changes one. */
import { shownKey } from "../../shared/keys/display.ts";
import type { LiveRule, SignedChange } from "../../shared/telemetry/live.ts";
import { formatDuration } from "../../shared/time.ts";
import type { Unconfirmed } from "./admin.ts";
import { byId, html, keyed, setText } from "./dom.ts";
import { tellDone } from "./done.ts";
import { count } from "./format.ts";
import { getRuleKey } from "./state.ts";
import { quota, timeOfDay } from "./words.ts";

export interface RuleChangesOptions {
  /** Calls `POST /v1/rules/NAME`. Resolves to `undefined` once the change is made, and rejects with a message for the person. */
  post(rule: string, body: object): Promise<Unconfirmed | undefined>;
}

/** A rule with all its plans, or one plan. */
interface RuleOrPlan {
  readonly rule: string;
  readonly plan?: string | undefined;
}

const nameOf = ({ rule, plan }: RuleOrPlan): string => (plan === undefined ? rule : `${rule}, plan ${plan}`);

export class RuleChanges {
  readonly #options: RuleChangesOptions;
  readonly #dialog = byId("rule-change", HTMLDialogElement);
  readonly #target = byId("rule-change-rule", HTMLSelectElement);
  readonly #kind = byId("rule-change-kind", HTMLSelectElement);
  readonly #limit = byId("rule-change-limit", HTMLInputElement);
  readonly #block = byId("rule-change-block", HTMLSelectElement);
  readonly #act = byId("rule-change-act", HTMLButtonElement);
  readonly #drawList: (changes: readonly SignedChange[]) => void;
  #deployed: readonly LiveRule[] = [];
  #changes: readonly SignedChange[] = [];
  #targets: readonly RuleOrPlan[] = [];
  #only: string | undefined;
  #now = 0;
  /** From the last refusal: the person has read its reasons, until a field is changed. */
  #confirm: number | undefined;

  constructor(options: RuleChangesOptions) {
    this.#options = options;
    const form = byId("rule-change-form", HTMLFormElement);
    byId("change-rule", HTMLButtonElement).addEventListener("click", () => this.#open("limit"));
    byId("rule-change-cancel", HTMLButtonElement).addEventListener("click", () => this.#dialog.close());
    form.addEventListener("input", () => this.#review());
    form.addEventListener("submit", (event) => {
      event.preventDefault();
      void this.#submit();
    });
    this.#drawList = keyed(
      byId("changed-rules", HTMLElement),
      ({ id, ruleVersion }) => `${id} ${ruleVersion}`,
      (change) => {
        const end = html("button", { type: "button", class: "changes" }, "End");
        end.setAttribute("aria-label", `End the change of ${nameOf(change)}`);
        end.addEventListener("click", () => this.#open("end", change));
        return html("li", {}, html("span"), end);
      },
      ({ firstElementChild: words }, change) => {
        if (words) setText(words, this.#words(change));
      },
    );
  }

  /** @param only the rule that the page is narrowed to */
  draw(
    deployed: readonly LiveRule[],
    changes: readonly SignedChange[],
    only: string | undefined,
    now: number,
  ): void {
    [this.#deployed, this.#changes, this.#only, this.#now] = [deployed, changes, only, now];
    byId("rule-changes", HTMLElement).hidden = changes.length === 0;
    this.#drawList(changes);
    if (this.#dialog.open) this.#tellStanding();
  }

  #words(change: SignedChange): string {
    const { who, by, limit, mode, blockForMs, until, ruleVersion } = change;
    const rule = this.#deployed.find((one) => getRuleKey(one) === ruleVersion);
    const effects = [
      limit !== undefined && rule && `admits ${quota({ ...rule, limit })} instead of ${count(rule.limit)}`,
      blockForMs !== undefined && `blocks for ${formatDuration(blockForMs)}`,
      mode !== undefined && (mode === "off" ? "is off" : "only watches"),
    ].filter(Boolean);
    const person = shownKey(who ?? `token ${by}`);
    return `${person}: ${nameOf(change)} ${effects.join(" and ")} until ${timeOfDay(until, this.#now)}`;
  }

  #open(kind: "limit" | "end", chosen?: RuleOrPlan): void {
    const names = new Set(this.#deployed.map(({ name }) => name));
    this.#targets = [...names].flatMap((rule) => [
      { rule },
      ...this.#deployed.flatMap(({ name, plan }) =>
        name === rule && plan !== undefined ? { rule, plan } : [],
      ),
    ]);
    this.#target.replaceChildren(...this.#targets.map((one) => html("option", {}, nameOf(one))));
    const { rule = this.#only, plan } = chosen ?? {};
    const place = this.#targets.findIndex((one) => one.rule === rule && one.plan === plan);
    this.#target.selectedIndex = Math.max(0, place);
    this.#kind.value = kind;
    this.#limit.value = "";
    this.#block.value = "";
    this.#review();
    this.#dialog.showModal();
    (kind === "end" ? this.#act : this.#target).focus();
  }

  /** Brings the dialog in line with its fields. */
  #review(): void {
    const kind = this.#kind.value;
    this.#confirm = undefined;
    byId("rule-change-terms", HTMLElement).hidden = kind !== "limit";
    byId("rule-change-time", HTMLElement).hidden = kind === "end";
    this.#limit.disabled = kind !== "limit";
    this.#limit.required = this.#block.value === "";
    setText(this.#act, kind === "end" ? "End the change" : "Change for everybody");
    this.#answer("");
    this.#tellStanding();
  }

  #isMeant(name: string, plan: string | undefined): boolean {
    const target = this.#targets[this.#target.selectedIndex];
    return name === target?.rule && (target.plan === undefined || plan === target.plan);
  }

  /** Says what holds now. A colleague's change appears here while the dialog is open. */
  #tellStanding(): void {
    const rules = this.#deployed.filter(({ name, plan }) => this.#isMeant(name, plan));
    const changes = this.#changes.filter(({ rule, plan }) => this.#isMeant(rule, plan));
    const deployed = rules.map((rule) => `${quota(rule)}${rule.plan === undefined ? "" : ` (${rule.plan})`}`);
    const lines = [`Deployed: ${deployed.join(", ")}`, ...changes.map((one) => this.#words(one))];
    setText(byId("rule-change-now", HTMLElement), `${lines.join(". ")}.`);
  }

  #answer(text: string): void {
    setText(byId("rule-change-answer", HTMLElement), text);
  }

  #terms(): object {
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
    if (target === undefined || this.#act.disabled) return;
    const who = byId("rule-change-who", HTMLInputElement).value.trim() || undefined;
    const isEnd = this.#kind.value === "end";
    const body = { ...this.#terms(), plan: target.plan, who, confirm: this.#confirm };
    const fields = byId("rule-change-fields", HTMLFieldSetElement);
    // A refusal is about the fields as they were sent.
    fields.disabled = this.#act.disabled = true;
    this.#answer("Asking all regions …");
    try {
      const asked = await this.#options.post(target.rule, body);
      if (asked === undefined) {
        tellDone(`${nameOf(target)} is ${isEnd ? "as deployed again" : "changed for everybody"}.`);
        this.#dialog.close();
        return;
      }
      this.#confirm = asked.confirm;
      const many =
        asked.clients > 0 ? [`At least ${count(asked.clients)} of its clients would be denied at once.`] : [];
      const others = asked.changes.map((one) => `This replaces ${this.#words(one)}.`);
      this.#answer([...many, ...others].join(" "));
      setText(this.#act, isEnd ? "End it all the same" : "Change it all the same");
    } catch (error) {
      this.#answer((error as Error).message);
    } finally {
      fields.disabled = this.#act.disabled = false;
      if (this.#dialog.open) this.#act.focus();
    }
  }
}
