/**
 * A button for each rule, with the number of clients that it limits. A click filters the whole dashboard to
 * that rule.
 */
import { byId, createKeyedList, html, setAttribute, setText } from "./dom.ts";
import { formatCount } from "./format.ts";

/** With more rules than this, only the rules that are limiting clients are shown. */
const ALL_RULES_MAX = 8;

interface Chip {
  /** Empty for the button of all rules. */
  readonly rule: string;
  readonly clients: number | undefined;
}

export class RuleFilter {
  readonly #draw: (chips: readonly Chip[]) => void;
  #selected: string | undefined;

  /** @param selected the rule in the page's URL */
  constructor(selected: string | undefined, onChange: () => void) {
    this.#selected = selected;
    this.#draw = createKeyedList(
      byId("filter", HTMLElement),
      ({ rule }: Chip) => rule,
      ({ rule }) => {
        const chip = html("button", { type: "button" }, html("span", {}, rule || "all"), html("b"));
        chip.addEventListener("click", () => {
          this.#selected = rule === "" || rule === this.#selected ? undefined : rule;
          onChange();
        });
        return html("li", {}, chip);
      },
      (element, { rule, clients }) => {
        const chip = element.firstElementChild;
        if (chip === null) return;
        setAttribute(chip, "aria-pressed", String((this.#selected ?? "") === rule));
        if (chip.lastElementChild) setText(chip.lastElementChild, clients ? ` ${formatCount(clients)}` : "");
      },
    );
  }

  /** The selected rule; `undefined` for all. */
  get selected(): string | undefined {
    return this.#selected;
  }

  /** @param names all rules, in the order of the configuration */
  draw(
    names: Iterable<string>,
    limited: readonly { readonly rule: string; readonly clients: number }[],
  ): void {
    const clients = new Map(limited.map((rule) => [rule.rule, rule.clients]));
    const all = [...new Set(names)];
    const visible =
      all.length <= ALL_RULES_MAX ? all : all.filter((rule) => clients.has(rule) || rule === this.#selected);
    byId("filter", HTMLElement).hidden = all.length < 2;
    this.#draw([
      { rule: "", clients: undefined },
      ...visible.map((rule) => ({ rule, clients: clients.get(rule) })),
    ]);
  }
}
