/**
 * The tables of the busiest clients, of claims by rule, and of the measured overshoot next to its maximum.
 */
import { formatKey } from "../../../shared/keys/display.ts";
import type { Accuracy, AccuracyStats } from "../../../shared/protocol/dashboard-stream.ts";
import { byId, createKeyedList, html, setText } from "./dom.ts";
import { formatCount, formatTimeLeft } from "./format.ts";
import type { ClientRow, Overview, RuleRow } from "./overview.ts";
import { formatList, formatQuota } from "./phrases.ts";
import { formatSettings } from "./rule-settings.ts";
import type { SelectedClient } from "./selected-client.ts";

/** The maximum number of rows in a table. A busy deployment has thousands of clients. */
const ROWS_MAX = 50;
/** The maximum number of POPs named in a row. */
const POPS_NAMED_MAX = 5;

export class Tables {
  readonly #renderClients: (rows: readonly ClientRow[]) => void;
  readonly #renderRules: (rows: readonly RuleRow[]) => void;
  readonly #renderAccuracy: (rows: readonly AccuracyStats[]) => void;
  #snapshot: Overview | undefined;
  #limited: ReadonlyMap<string, number> = new Map();

  constructor(select: (client: SelectedClient) => void) {
    this.#renderClients = createKeyedList(
      byId("clients", HTMLElement),
      ({ id }: ClientRow) => id,
      ({ id, key }) => {
        const button = html("button", { type: "button", class: "link" }, formatKey(key));
        button.addEventListener("click", () => {
          const row = this.#snapshot?.clients.find((client) => client.id === id);
          if (row !== undefined) select(row);
        });
        return html("tr", {}, html("td", {}, button), ...createCells(["", "number", "", "", ""]));
      },
      (element, row) => {
        const [key, rule, used, pops, owner, state] = element.children;
        if (key?.firstElementChild) setText(key.firstElementChild, formatKey(row.key));
        fillCells(
          [rule, row.rule],
          [used, formatCount(row.used)],
          [pops, formatPops(row)],
          [owner, row.claimedBy ?? "–"],
        );
        const now = this.#snapshot?.now ?? 0;
        if (state instanceof HTMLElement) {
          state.className = row.blockedUntil > 0 ? "state-blocked" : row.claimed ? "state-claimed" : "";
          setText(
            state,
            row.blockedUntil > 0
              ? `■ blocked, ${formatTimeLeft(row.blockedUntil, now)}`
              : row.claimed
                ? "● claimed"
                : "local",
          );
        }
        element.classList.toggle("is-chosen", row === this.#snapshot?.chosen);
      },
    );
    this.#renderRules = createKeyedList(
      byId("rules", HTMLElement),
      ({ name }: RuleRow) => name,
      () => {
        const name = html("td", {}, html("span"), html("small"));
        return html("tr", {}, name, ...createCells(["", "number", "number", "number"]));
      },
      (element, row) => {
        const [cell, quotaCell, threshold, claimed, blocked] = element.children;
        const [name, settings] = cell?.children ?? [];
        element.setAttribute("title", row.guarantee);
        const mode = row.mode === "shadow" ? " (shadow)" : "";
        const { excessMax, ...others } = row;
        const prefix = excessMax === undefined ? "" : "auto ≤ ";
        fillCells(
          [name, `${row.name}${mode}`],
          [settings, formatSettings(others)],
          [quotaCell, formatQuota(row)],
        );
        fillCells(
          [threshold, `${prefix}${formatCount(row.threshold)}`],
          [claimed, formatCount(row.claimed)],
          [blocked, formatCount(this.#limited.get(row.name) ?? 0)],
        );
      },
    );
    this.#renderAccuracy = createKeyedList(
      byId("accuracy", HTMLElement),
      ({ rule }: AccuracyStats) => rule,
      () => html("tr", {}, ...createCells(["", "number", "number", "number", "number", "number"])),
      (element, { rule, admitted, over, under, worst, bound }) => {
        const [name, admittedCell, overCell, underCell, worstCell, boundCell] = element.children;
        fillCells(
          [name, rule],
          [admittedCell, formatCount(admitted)],
          [overCell, formatCount(over)],
          [underCell, formatCount(under)],
        );
        fillCells([worstCell, `+${formatCount(worst)}`], [boundCell, `+${formatCount(bound)}`]);
        worstCell?.classList.toggle("is-over", worst > bound);
      },
    );
  }

  /** @param limited the number of limited clients for each rule */
  draw(
    snapshot: Overview,
    accuracy: Accuracy | null,
    limited: readonly { readonly rule: string; readonly clients: number }[],
  ): void {
    this.#snapshot = snapshot;
    this.#limited = new Map(limited.map(({ rule, clients }) => [rule, clients]));
    this.#renderClients(snapshot.clients.slice(0, ROWS_MAX));
    byId("clients-none", HTMLElement).hidden = snapshot.clients.length > 0;
    this.#renderRules(snapshot.rules.slice(0, ROWS_MAX));
    const stats = accuracy?.rules ?? [];
    this.#renderAccuracy(stats.slice(0, ROWS_MAX));
    byId("accuracy-table", HTMLElement).hidden = stats.length === 0;
    const admitted = stats.reduce((sum, rule) => sum + rule.admitted, 0);
    const over = stats.reduce((sum, rule) => sum + rule.over, 0);
    if (stats.length > 0)
      setText(
        byId("accuracy-hint", HTMLElement),
        `Of ${formatCount(admitted)} admitted requests that were counted exactly, ${formatCount(over)} were too many. “Worst” is the most that one key was over in one window, beside what the bound allows there.`,
      );
  }
}

const createCells = (classes: readonly string[]): HTMLElement[] =>
  classes.map((name) => html("td", name === "" ? {} : { class: name }));

function fillCells(...texts: (readonly [cell: Element | undefined, text: string])[]): void {
  for (const [cell, text] of texts) if (cell !== undefined) setText(cell, text);
}

const formatPops = ({ where }: ClientRow): string =>
  where.length === 0 ? "–" : formatList(where, POPS_NAMED_MAX);
