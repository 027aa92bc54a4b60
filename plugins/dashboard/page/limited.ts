/** The dashboard's list of limited clients, now or at a selected time, with buttons for manual actions. */
import { formatKey } from "../../../shared/keys/display.ts";
import type { CommonAttributes } from "../../../shared/protocol/bulk-change.ts";
import type { OutlierReason } from "../logic/limited-summary.ts";
import type { OperatorActionKind } from "./admin.ts";
import { formatNextTry } from "./client-status.ts";
import { describeDemand } from "./demand.ts";
import { byId, createKeyedList, html, setAttribute, setText } from "./dom.ts";
import { formatCount } from "./format.ts";
import type { ClientLine, GroupLine, LimitedLine, LimitedOverview } from "./limited-overview.ts";
import { formatList, formatTimeOfDay, formatTimes } from "./phrases.ts";
import { PointerTracker } from "./pointer-tracker.ts";
import type { SelectedClient } from "./selected-client.ts";

const POPS_NAMED_MAX = 6;

export interface LimitedOptions {
  select(client: SelectedClient): void;
  openAction(kind: OperatorActionKind, client: SelectedClient): void;
  openGroupAction(kind: "unblock" | "block", group: GroupLine): void;
}

const REASONS: Readonly<Record<OutlierReason, string>> = {
  regular: "Probably a customer: it was admitted for long before",
  most: "Denied far more often than the others",
  longest: "Limited for far longer than the others",
};

export class LimitedList {
  readonly #options: LimitedOptions;
  readonly #list = byId("limited", HTMLElement);
  readonly #pointer = new PointerTracker(this.#list);
  readonly #draw: (lines: readonly LimitedLine[]) => void;
  /** The lines as currently drawn. */
  #lines: readonly LimitedLine[] = [];
  /** Ids of drawn lines whose clients are no longer limited. */
  #endedIds: ReadonlySet<string> = new Set();
  #now = 0;
  #selected: SelectedClient | undefined;

  constructor(options: LimitedOptions) {
    this.#options = options;
    this.#draw = createKeyedList(
      this.#list,
      ({ kind, id }: LimitedLine) => `${kind} ${id}`,
      (line) => (line.kind === "client" ? this.#createClientLine(line) : this.#createGroupLine(line)),
      (element, line) => {
        if (line.kind === "client") this.#updateClient(element, line);
        else this.#updateGroup(element, line);
      },
    );
  }

  /** @param at the selected time; `undefined` for the present */
  draw(
    { lines, more }: Pick<LimitedOverview, "lines" | "more">,
    now: number,
    selected: SelectedClient | undefined,
    at?: number,
  ): void {
    this.#now = now;
    this.#selected = selected;
    const limited = new Set(lines.map(({ id }) => id));
    this.#lines = this.#pointer.stabilize(this.#lines, lines);
    this.#endedIds = new Set(this.#lines.flatMap(({ id }) => (limited.has(id) ? [] : [id])));
    this.#draw(this.#lines);
    const rest = more > 0 ? `And ${formatCount(more)} more.` : "";
    const none = at === undefined ? "Who is denied is listed here." : "";
    setText(byId("limited-none", HTMLElement), this.#lines.length === 0 ? none : rest);
    const title = at === undefined ? "Limited now" : `Limited at ${formatTimeOfDay(at, now)}`;
    setText(byId("limited-title", HTMLElement), title);
  }

  #createButton(text: string, id: string, onClick: (line: LimitedLine) => void): HTMLElement {
    const button = html("button", { type: "button" }, text);
    button.addEventListener("click", () => {
      const line = this.#lines.find((other) => other.id === id);
      if (line !== undefined) onClick(line);
    });
    return button;
  }

  #createClientLine({ id }: ClientLine): HTMLElement {
    const createAction = (text: string, handler: (client: SelectedClient) => void): HTMLElement =>
      this.#createButton(text, id, (line) => line.kind === "client" && handler(line.row));
    const nameButton = createAction("", this.#options.select);
    nameButton.className = "link who";
    const { openAction } = this.#options;
    return html(
      "li",
      {},
      nameButton,
      ...["mark", "why", "pace", "where", "about"].map((name) => html("p", { class: name })),
      html(
        "p",
        { class: "acts changes" },
        createAction("Let in", (client) => openAction("unblock", client)),
        createAction("Block", (client) => openAction("block", client)),
        createAction("Raise the limit", (client) => openAction("override", client)),
      ),
    );
  }

  #updateClient(element: HTMLElement, { id, row, why: reason }: ClientLine): void {
    const { rule, hash, key, since, denied, pops, about, until, blocked } = row;
    const from = formatTimeOfDay(since, this.#now);
    const by = blocked === undefined ? "" : `, blocked by ${formatKey(blocked.who ?? blocked.by)}`;
    const statusText =
      denied === 0
        ? `kept out by ${rule} since ${from}`
        : `denied by ${rule} since ${from}, ${formatTimes(denied)}`;
    const popNames = pops.map(([pop, denials]) =>
      pops.length > 1 ? `${pop} (${formatCount(denials)})` : pop,
    );
    const details = about && [about.path, about.country, about.agent].filter(Boolean).map(formatKey);
    setPartTexts(element, [
      formatKey(key),
      reason === undefined ? "" : REASONS[reason],
      `${statusText}${by}${formatNextTry(until, this.#now)}`,
      describeDemand(row, this.#now),
      popNames.length === 0 ? "" : `from ${formatList(popNames, POPS_NAMED_MAX)}`,
      details ? `for ${details.join(" · ")}` : "",
    ]);
    const isSelected = this.#selected?.rule === rule && this.#selected.hash === hash;
    this.#setClasses(element, id, [isSelected && "is-chosen", reason === "regular" && "is-regular"]);
  }

  #createGroupLine({ id }: GroupLine): HTMLElement {
    const createAction = (text: string, kind: "unblock" | "block"): HTMLElement =>
      this.#createButton(
        text,
        id,
        (line) => line.kind === "group" && this.#options.openGroupAction(kind, line),
      );
    return html(
      "li",
      {},
      html("b", { class: "who" }),
      ...["why", "about"].map((name) => html("p", { class: name })),
      html(
        "p",
        { class: "acts changes" },
        createAction("Let all in", "unblock"),
        createAction("Block all", "block"),
      ),
    );
  }

  #updateGroup(element: HTMLElement, { id, rule, common, clients, regulars, since }: GroupLine): void {
    const attributes = formatCommonAttributes(common);
    setPartTexts(element, [
      `${formatCount(clients)} ${attributes === "" ? `clients of ${rule}` : `alike: ${attributes}`}`,
      `limited by ${rule} since ${formatTimeOfDay(since, this.#now)}`,
      describeRegulars(clients, regulars),
    ]);
    this.#setClasses(element, id, ["is-group"]);
  }

  #setClasses(element: HTMLElement, id: string, classes: readonly (string | false)[]): void {
    const all = [...classes, this.#endedIds.has(id) && "is-gone"];
    setAttribute(element, "class", all.filter(Boolean).join(" "));
  }
}

/** Writes the texts of a line's parts and hides empty ones. */
function setPartTexts(element: HTMLElement, texts: readonly string[]): void {
  for (const [index, text] of texts.entries()) {
    const part = element.children[index];
    if (!(part instanceof HTMLElement)) continue;
    setText(part, text);
    part.hidden = text === "";
  }
}

/** Formats the common attributes of a group: `GET /search · “botnet/1” · ip=203.0.113.*`. */
export const formatCommonAttributes = ({ path, agent, network, country }: CommonAttributes): string =>
  [
    path && formatKey(path),
    agent && `“${formatKey(agent)}”`,
    network && formatKey(network),
    country && formatKey(country),
  ]
    .filter(Boolean)
    .join(" · ");

/** Describes whether the group looks like an attack, or like legitimate clients whose limit is too low. */
function describeRegulars(clients: number, regulars: number): string {
  if (regulars === 0) return "All of them are new here, as in an attack";
  const summary = `${formatCount(regulars)} of them ${regulars === 1 ? "was" : "were"} admitted for long before`;
  return regulars > clients / 2 ? `${summary}: the limit may be too low` : summary;
}
