/** Lists the active manual changes, each with a button that ends it. */
import { formatKey } from "../../../shared/keys/display.ts";
import type { ActiveManualChange } from "../logic/global-view.ts";
import { isUnlimited } from "./action-dialog.ts";
import { showActionResult } from "./action-result.ts";
import { byId, createKeyedList, html, setText } from "./dom.ts";
import { formatCount } from "./format.ts";
import { formatCommonAttributes } from "./limited.ts";
import { formatTimeOfDay } from "./phrases.ts";

export interface ManualChangeListOptions {
  end(change: ActiveManualChange): Promise<void>;
  /** The client's readable key, if known. */
  getDisplayKey(change: ActiveManualChange): string;
  getWindowMs(rule: string): number;
}

const getChangeId = ({ what, rule, hash }: ActiveManualChange): string => `${what} ${rule} ${hash}`;

export class ManualChangeList {
  readonly #options: ManualChangeListOptions;
  readonly #draw: (changes: readonly ActiveManualChange[]) => void;
  #changes: readonly ActiveManualChange[] = [];
  #now = 0;

  constructor(options: ManualChangeListOptions) {
    this.#options = options;
    this.#draw = createKeyedList(
      byId("in-force", HTMLElement),
      getChangeId,
      (change) => {
        const end = html("button", { type: "button", class: "changes" }, "End");
        end.addEventListener("click", () => {
          const current = this.#changes.find((other) => getChangeId(other) === getChangeId(change));
          if (current !== undefined) void this.end(current);
        });
        return html("li", {}, html("time"), html("span"), end);
      },
      (element, change) => {
        const [time, label, end] = element.children;
        if (time) setText(time, formatTimeOfDay(change.at, this.#now));
        const text = this.#describe(change);
        if (label) setText(label, text);
        end?.setAttribute("aria-label", `End: ${text}`);
      },
    );
  }

  draw(changes: readonly ActiveManualChange[], now: number): void {
    this.#changes = changes;
    this.#now = now;
    byId("changes", HTMLElement).hidden = changes.length === 0;
    this.#draw(changes);
  }

  #describe(change: ActiveManualChange): string {
    const { who, by, rule, common, clients = 0, until } = change;
    const attributes = common === undefined ? "" : formatCommonAttributes(common);
    const client =
      common === undefined
        ? formatKey(this.#options.getDisplayKey(change))
        : `${formatCount(clients)} clients${attributes === "" ? "" : ` alike (${attributes})`}`;
    const operator = formatKey(who ?? `token ${by}`);
    const hasNoLimit = isUnlimited(change.limit, this.#options.getWindowMs(rule));
    const effect =
      change.what === "block" ? "blocked" : hasNoLimit ? "let in" : `→ ${formatCount(change.limit ?? 0)}`;
    return `${operator}: ${client} ${effect} under ${rule} until ${formatTimeOfDay(until, this.#now)}`;
  }

  async end(change: ActiveManualChange): Promise<void> {
    const description = this.#describe(change);
    try {
      await this.#options.end(change);
      // For a group, a dialog asks for confirmation and reports the result.
      if (change.common === undefined) showActionResult(`Ended: ${description}.`);
    } catch (error) {
      showActionResult(`Not ended: ${error instanceof Error ? error.message : String(error)}`, true);
    }
  }
}
