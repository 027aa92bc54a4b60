/** A select field for rules. The list of rules arrives later, but a link may already name one. */
import { byId, html } from "./dom.ts";

export class RuleSelect {
  readonly #select: HTMLSelectElement;
  readonly #onChange: () => void;
  /** The requested rule, even if it is not in the list yet. */
  #requested: string | undefined;

  constructor(id: string, onChange: () => void) {
    this.#select = byId(id, HTMLSelectElement);
    this.#onChange = onChange;
    this.#select.addEventListener("change", () => {
      this.#requested = this.value;
      onChange();
    });
  }

  /** Empty while there are no rules. */
  get value(): string {
    return this.#select.value;
  }

  get #names(): readonly string[] {
    return Array.from(this.#select.options, ({ value }) => value);
  }

  setOptions(names: readonly string[]): void {
    if (names.join("\n") === this.#names.join("\n")) return;
    const before = this.value;
    this.#select.replaceChildren(...names.map((name) => html("option", { value: name }, name)));
    const selected = [this.#requested, before].find((name) => name !== undefined && names.includes(name));
    if (selected !== undefined) this.#select.value = selected;
    if (this.value !== before) this.#onChange();
  }

  /** @param rule `undefined` to keep the current one */
  select(rule: string | undefined): void {
    this.#requested = rule;
    if (rule === undefined || rule === this.value || !this.#names.includes(rule)) return;
    this.#select.value = rule;
    this.#onChange();
  }
}
