/** The display labels of this isolate's keys. `KEY_DISPLAY` and a rule's `key_display` set how much of a key they reveal. */
import type { GetLabel } from "../../shared/isolate/clients/clients.ts";
import {
  containsIpAddress,
  type KeyDisplay,
  LABEL_MAX,
  maskKey,
  parseKeyDisplay,
} from "../../shared/keys/display.ts";
import { type CountedRequest, CUSTOM_PREFIX } from "../../shared/rules/keys/request-key.ts";
import type { Rule } from "../../shared/rules/rule.ts";

export class KeyLabels {
  /**
   * Returns the label of a request's key under a rule. The property is `undefined` if only hashes are
   * displayed.
   */
  readonly getLabel: GetLabel | undefined;
  readonly #display: KeyDisplay;

  /** @param setting the variable `KEY_DISPLAY` */
  constructor(setting: string | undefined, rules: readonly Rule[]) {
    this.#display = parseKeyDisplay(setting);
    const hasLabels = rules.map(({ showsCustomKeys }) => showsCustomKeys || this.#display !== "hash");
    if (!hasLabels.includes(true)) {
      return;
    }

    // The cast is safe, because the limiter passes a `CountedRequest` to everything that requests labels.
    this.getLabel = (parsedRequest, index) =>
      hasLabels[index]
        ? this.formatLabel((parsedRequest as CountedRequest).getKeyText(index), rules[index])
        : undefined;
  }

  /**
   * Returns the label for a key's text. It is truncated, because clients control the length of a key, and
   * isolates and owners store labels.
   * @param rule the rule that counts the key, if there is one
   */
  formatLabel(text: string, rule?: Rule): string | undefined {
    const isShownByRule = rule?.showsCustomKeys && text.startsWith(CUSTOM_PREFIX) && !containsIpAddress(text);
    const display = isShownByRule ? "plain" : this.#display;
    if (display === "hash") {
      return undefined;
    }

    const formatted = display === "plain" ? text : maskKey(text);
    return formatted.length <= LABEL_MAX ? formatted : `${formatted.slice(0, LABEL_MAX - 1)}…`;
  }
}
