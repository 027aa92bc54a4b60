/**
 * The dialog for an action on one client: unblock it, ban it or raise its limit. The action lasts for a
 * chosen time, and applies under one rule or all of them.
 */
import { formatKey } from "../../../shared/keys/display.ts";
import { showActionResult } from "./action-result.ts";
import type { OperatorAction, OperatorActionKind } from "./admin.ts";
import { byId, html, setText } from "./dom.ts";
import { formatCount, formatTimeLeft } from "./format.ts";
import { formatList } from "./phrases.ts";
import type { SelectedClient } from "./selected-client.ts";

export interface ActionDialogOptions {
  /**
   * Returns when the change takes effect everywhere, as Unix time in milliseconds. Rejects with a message for
   * the operator.
   */
  execute(client: SelectedClient, action: OperatorAction): Promise<number>;
  /** The client's quota, if its rule is known. */
  getQuota(client: SelectedClient): { readonly limit: number; readonly windowMs: number } | undefined;
  /**
   * Returns the expected effect of unblocking the client (`words`) and a sufficient limit (`enough`), or
   * `undefined` if they are unknown.
   */
  getForecast(client: SelectedClient): { readonly words: string; readonly enough: number } | undefined;
}

const DURATIONS = [
  [60, "1 minute"],
  [600, "10 minutes"],
  [3_600, "1 hour"],
  [86_400, "1 day"],
  [604_800, "1 week"],
] as const;

const LABELS = {
  unblock: {
    title: "Let in",
    act: "Let in",
    why: "No block, penalty or used-up limit keeps it out any more. Its count begins anew.",
    done: "is let in",
  },
  block: {
    title: "Block",
    act: "Block",
    why: "Every request is denied, whatever the client’s count.",
    done: "is blocked",
  },
  override: {
    title: "Raise the limit of",
    act: "Raise the limit",
    why: "Only this client gets it. What it has used still counts.",
    done: "has another limit",
  },
} as const;

/** The largest product of limit and window (in ms) that an owner can count. */
const LIMIT_TIMES_WINDOW_MAX = 2 ** 51;
const LIMIT_MAX = 1e9;

/** Returns the highest possible limit, which in practice means no limit. */
const getMaxLimit = (windowMs: number): number =>
  Math.min(LIMIT_MAX, Math.floor(LIMIT_TIMES_WINDOW_MAX / windowMs));
export const isUnlimited = (limit: number | null | undefined, windowMs: number): boolean =>
  (limit ?? 0) >= getMaxLimit(windowMs);

export class ActionDialog {
  readonly #options: ActionDialogOptions;
  readonly #dialog = byId("order", HTMLDialogElement);
  readonly #rules = byId("order-rules", HTMLSelectElement);
  readonly #seconds = byId("order-seconds", HTMLSelectElement);
  readonly #limit = byId("order-limit", HTMLInputElement);
  readonly #submitButton = byId("order-act", HTMLButtonElement);
  readonly #suggestionButton = byId("order-enough", HTMLButtonElement);
  #kind: OperatorActionKind = "unblock";
  #client: SelectedClient | undefined;

  constructor(options: ActionDialogOptions) {
    this.#options = options;
    byId("order-cancel", HTMLButtonElement).addEventListener("click", () => this.#dialog.close());
    this.#suggestionButton.addEventListener("click", () => {
      if (this.#client !== undefined) this.open("override", this.#client);
    });
    byId("order-form", HTMLFormElement).addEventListener("submit", (event) => {
      event.preventDefault();
      void this.#submit();
    });
  }

  /** Opens the dialog. */
  open(kind: OperatorActionKind, client: SelectedClient): void {
    const { title, act: submitLabel, why: explanation } = LABELS[kind];
    this.#kind = kind;
    this.#client = client;
    setText(byId("order-title", HTMLElement), `${title} ${formatKey(client.key)}`);
    setText(byId("order-why", HTMLElement), explanation);
    setText(this.#submitButton, submitLabel);
    this.#setMessage("");
    const others = client.others ?? [];
    this.#rules.replaceChildren(
      html("option", { value: "one" }, client.rule),
      ...(others.length === 0
        ? []
        : [
            html(
              "option",
              { value: "all" },
              `all: ${formatList([client.rule, ...others.map(([rule]) => rule)])}`,
            ),
          ]),
    );
    const durationOptions = DURATIONS.map(([seconds, label]) =>
      html("option", { value: String(seconds) }, label),
    );
    const normalLimitOption = html("option", { value: "0" }, "as anybody else");
    for (const option of durationOptions) if (kind === "unblock") option.prepend("without a limit for ");
    this.#seconds.replaceChildren(
      ...(kind === "unblock" ? [normalLimitOption, ...durationOptions] : durationOptions),
    );
    this.#seconds.value = kind === "unblock" ? "0" : "3600";
    byId("order-limit-field", HTMLElement).hidden = kind !== "override";
    this.#limit.disabled = kind !== "override";
    const { limit = 1 } = this.#options.getQuota(client) ?? {};
    const forecast = this.#options.getForecast(client);
    const suggestedLimit =
      forecast !== undefined && forecast.enough > limit ? Math.min(LIMIT_MAX, forecast.enough) : 0;
    this.#limit.value = String(suggestedLimit || Math.min(LIMIT_MAX, 2 * limit));
    const forecastText = byId("order-outlook", HTMLElement);
    forecastText.hidden = forecast === undefined || kind === "block";
    setText(forecastText, forecast?.words ?? "");
    this.#suggestionButton.hidden = suggestedLimit === 0 || kind !== "unblock";
    setText(this.#suggestionButton, `Give it ${formatCount(suggestedLimit)} instead`);
    if (!this.#dialog.open) this.#dialog.showModal();
    this.#submitButton.focus();
  }

  #setMessage(text: string): void {
    setText(byId("order-answer", HTMLElement), text);
  }

  async #submit(): Promise<void> {
    const client = this.#client;
    if (client === undefined || this.#submitButton.disabled) return;
    this.#submitButton.disabled = true;
    this.#setMessage("…");
    const otherRules = this.#rules.value === "all" ? (client.others ?? []) : [];
    const clients = [client, ...otherRules.map(([rule, hash]) => ({ rule, hash, key: hash }))];
    const results = await Promise.allSettled(clients.map((entry) => this.#execute(entry)));
    this.#submitButton.disabled = false;
    const failed = results.flatMap((entry, index) =>
      entry.status === "rejected" ? [`${clients[index]?.rule}: ${(entry.reason as Error).message}`] : [],
    );
    if (failed.length > 0) {
      const succeeded = results.length - failed.length;
      this.#setMessage(
        `${succeeded > 0 ? `Done under ${succeeded} of ${results.length} rules. ` : ""}${failed.join("; ")}`,
      );
      return;
    }
    const effectiveAt = Math.max(...results.map((entry) => (entry.status === "fulfilled" ? entry.value : 0)));
    const now = Date.now();
    // Clocks may differ by a second.
    const when =
      effectiveAt <= now + 1_000 ? "everywhere" : `everywhere in ${formatTimeLeft(effectiveAt, now)}`;
    const ruleNames = formatList(clients.map(({ rule }) => rule));
    showActionResult(`${formatKey(client.key)} ${LABELS[this.#kind].done}, ${when}, under ${ruleNames}.`);
    this.#dialog.close();
  }

  async #execute(client: SelectedClient): Promise<number> {
    const seconds = Number(this.#seconds.value);
    const who = byId("order-who", HTMLInputElement).value.trim();
    const action = { kind: this.#kind, ...(who !== "" && { who }) };
    if (action.kind === "block") return this.#options.execute(client, { ...action, seconds });
    if (action.kind === "override")
      return this.#options.execute(client, { ...action, seconds, limit: Number(this.#limit.value) });
    if (seconds > 0) {
      const { windowMs = 1 } = this.#options.getQuota(client) ?? {};
      await this.#options.execute(client, {
        ...action,
        kind: "override",
        seconds,
        limit: getMaxLimit(windowMs),
      });
    }
    return this.#options.execute(client, action);
  }
}
