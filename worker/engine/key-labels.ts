/** The display labels of this isolate's keys. `KEY_DISPLAY` sets how much of a key they reveal. */
import { LABEL_MAX, maskKey, parseKeyDisplay } from "../../shared/keys/display.ts";
import type { CountedRequest, KeyAndCost } from "../../shared/rules/keys/request-key.ts";

export class KeyLabels {
  /**
   * Returns the label of a request's key under a rule. The property is `undefined` if only hashes are
   * displayed.
   */
  readonly getLabel: ((parsedRequest: KeyAndCost, ruleIndex: number) => string) | undefined;
  readonly #display: ((text: string) => string) | undefined;

  /** @param setting the variable `KEY_DISPLAY` */
  constructor(setting: string | undefined) {
    const display = parseKeyDisplay(setting);
    if (display === "hash") {
      return;
    }
    this.#display = display === "plain" ? (text) => text : maskKey;
    // The cast is safe, because the limiter passes a `CountedRequest` to everything that requests labels.
    this.getLabel = (parsedRequest, ruleIndex) =>
      this.formatLabel((parsedRequest as CountedRequest).getKeyText(ruleIndex)) ?? "";
  }

  /**
   * Returns the label for a key's text. It is truncated, because clients control the length of a key, and
   * isolates and owners store labels.
   */
  formatLabel(text: string): string | undefined {
    const formatted = this.#display?.(text);
    return formatted === undefined || formatted.length <= LABEL_MAX
      ? formatted
      : `${formatted.slice(0, LABEL_MAX - 1)}…`;
  }
}
