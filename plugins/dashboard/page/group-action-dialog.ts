/** The dialog for banning or unblocking a group of similar clients. It shows the number of clients first. */

import { BULK_CHANGE_MAX, type CommonAttributes } from "../../../shared/protocol/bulk-change.ts";
import type { BulkChangeResult } from "../../../shared/protocol/dashboard-stream.ts";
import { showActionResult } from "./action-result.ts";
import { byId, setText } from "./dom.ts";
import { formatCount } from "./format.ts";
import { formatCommonAttributes } from "./limited.ts";

export interface GroupSelection {
  /** The rule's name. */
  readonly rule: string;
  readonly common: CommonAttributes;
  /** The approximate number of clients. Not all of them may be known individually. */
  readonly clients: number;
  /** Hashes of similar clients that are listed individually, and are therefore not part of the group. */
  readonly except: ReadonlySet<string>;
}

export interface GroupActionDialogOptions {
  /** Returns the hashes of the group's currently known members. */
  listMembers(group: GroupSelection): readonly string[];
  /** Calls `POST /v1/together`. Rejects with a message for the operator. */
  post(body: object): Promise<BulkChangeResult>;
}

const LABELS = {
  unblock: {
    title: "Let in",
    act: "Let in",
    why: "No block, penalty or used-up limit keeps them out any more. Their counts begin anew.",
    done: "are let in",
  },
  block: {
    title: "Block",
    act: "Block",
    why: "Every request of theirs is denied, whatever their counts.",
    done: "are blocked",
  },
} as const;

export class GroupActionDialog {
  readonly #options: GroupActionDialogOptions;
  readonly #dialog = byId("together", HTMLDialogElement);
  readonly #submitButton = byId("together-act", HTMLButtonElement);
  #kind: keyof typeof LABELS = "block";
  #group: GroupSelection | undefined;
  #keys: readonly string[] = [];

  constructor(options: GroupActionDialogOptions) {
    this.#options = options;
    byId("together-cancel", HTMLButtonElement).addEventListener("click", () => this.#dialog.close());
    byId("together-form", HTMLFormElement).addEventListener("submit", (event) => {
      event.preventDefault();
      void this.#submit();
    });
  }

  open(kind: keyof typeof LABELS, group: GroupSelection): void {
    const { title, act: submitLabel, why: explanation } = LABELS[kind];
    this.#kind = kind;
    this.#group = group;
    this.#keys = this.#options.listMembers(group);
    const memberCount = this.#keys.length;
    const clients = `${formatCount(memberCount)} ${memberCount === 1 ? "client" : "clients"}`;
    setText(byId("together-title", HTMLElement), `${title} ${clients}`);
    const attributes = formatCommonAttributes(group.common);
    const description = `They are limited by ${group.rule}${attributes === "" ? "" : `, and have in common: ${attributes}`}.`;
    const partialNote =
      memberCount < group.clients
        ? ` Of about ${formatCount(group.clients)} these are known one by one.`
        : "";
    setText(
      byId("together-why", HTMLElement),
      memberCount === 0 ? "None of them is limited any more." : `${description}${partialNote} ${explanation}`,
    );
    setText(this.#submitButton, `${submitLabel} ${clients}`);
    this.#submitButton.disabled = memberCount === 0;
    byId("together-time", HTMLElement).hidden = kind !== "block";
    this.#setMessage("");
    this.#dialog.showModal();
    (memberCount === 0 ? byId("together-cancel", HTMLButtonElement) : this.#submitButton).focus();
  }

  #setMessage(text: string): void {
    setText(byId("together-answer", HTMLElement), text);
  }

  /** Stops at the first error, because it would affect all further clients as well. */
  async #submit(): Promise<void> {
    const group = this.#group;
    if (group === undefined || this.#submitButton.disabled) return;
    this.#submitButton.disabled = true;
    const [kind, keys] = [this.#kind, this.#keys];
    const who = byId("together-who", HTMLInputElement).value.trim();
    const action = {
      ...{ what: kind, rule: group.rule, common: group.common },
      ...(kind === "block" && { seconds: Number(byId("together-seconds", HTMLSelectElement).value) }),
      ...(who !== "" && { who }),
    };
    let reached = 0;
    try {
      for (let from = 0; from < keys.length; from += BULK_CHANGE_MAX) {
        this.#setMessage(`${formatCount(from)} of ${formatCount(keys.length)} …`);
        const result = await this.#options.post({
          ...action,
          keys: keys.slice(from, from + BULK_CHANGE_MAX),
        });
        reached += result.reached;
      }
    } catch (error) {
      const summary =
        reached === 0 ? "" : `${formatCount(reached)} of ${formatCount(keys.length)} ${LABELS[kind].done}. `;
      this.#setMessage(`${summary}${(error as Error).message}`);
      return;
    } finally {
      this.#submitButton.disabled = false;
    }
    const unanswered = keys.length - reached;
    const retryHint =
      unanswered === 0 ? "" : ` ${formatCount(unanswered)} did not answer: do it again, which does no harm.`;
    const summary = `${formatCount(reached)} of ${formatCount(keys.length)} clients ${LABELS[kind].done}, under ${group.rule}.`;
    showActionResult(`${summary}${retryHint}`, unanswered > 0);
    this.#dialog.close();
  }
}
