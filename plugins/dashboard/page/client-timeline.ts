/** The card for the selected client: its current state, its timeline and its counter. */
import { formatKey } from "../../../shared/keys/display.ts";
import type {
  LiveClient,
  ManualChangeView,
  TimelineEvent,
} from "../../../shared/protocol/dashboard-stream.ts";
import type { RuleSettings } from "../../../shared/rules/rule-settings.ts";
import type { ActiveManualChange } from "../logic/global-view.ts";
import { isUnlimited } from "./action-dialog.ts";
import { canQueryOwner, type OperatorActionKind } from "./admin.ts";
import type { ClientDenialPeriod } from "./denial-history.ts";
import { byId, createKeyedList, html, setAttribute, setText } from "./dom.ts";
import { formatApproxDuration, formatClock, formatCount, formatTimeLeft } from "./format.ts";
import { getBusiestAccount, type Overview } from "./overview.ts";
import { formatList, formatTimeOfDay, formatTimes } from "./phrases.ts";
import { formatSettings, getSettingFacts } from "./rule-settings.ts";
import type { SelectedClient } from "./selected-client.ts";

const EVENTS_MAX = 50;
const POPS_NAMED_MAX = 6;

export interface ClientTimelineOptions {
  openAction(kind: OperatorActionKind, client: SelectedClient): void;
  /** Ends a manual change. */
  end(change: ActiveManualChange): void;
  close(): void;
}

/** Information about the selected client that is not in the stream's `client` message. */
export interface ClientDetails {
  readonly sentence: string;
  /** Its demand and quota; empty if it is not limited. */
  readonly demand: string;
  /** The client's denial periods under all rules, newest first. */
  readonly episodes: readonly ClientDenialPeriod[];
  /** Manual changes, newest first. */
  readonly changes: readonly ManualChangeView[];
  /** The active manual limit override. */
  readonly own: ActiveManualChange | undefined;
}

interface KeyedTimelineEvent extends TimelineEvent {
  readonly id: string;
}

/** An event formatted for display. */
interface TimelineLine {
  readonly id: string;
  readonly at: number;
  readonly kind: string;
  readonly when: string;
  readonly text: string;
}

export class ClientTimeline {
  readonly #renderEvents: (events: readonly KeyedTimelineEvent[]) => void;
  readonly #renderLines: (lines: readonly TimelineLine[]) => void;
  readonly #list = byId("events", HTMLElement);
  readonly #buttons: readonly HTMLButtonElement[];
  #selected: SelectedClient | undefined;
  #override: ActiveManualChange | undefined;

  constructor({ openAction, end, close }: ClientTimelineOptions) {
    this.#renderEvents = createKeyedList(
      this.#list,
      ({ id }: KeyedTimelineEvent) => id,
      (event) => html("li", { class: event.what }, html("time", {}, formatClock(event.at)), html("span")),
      (element, event) => element.lastElementChild && setText(element.lastElementChild, describeEvent(event)),
    );
    this.#renderLines = createKeyedList(
      byId("episodes", HTMLElement),
      ({ id }: TimelineLine) => id,
      ({ kind }) => html("li", { class: kind }, html("time"), html("span")),
      (element, { when, text }) => {
        const [time, label] = element.children;
        if (time) setText(time, when);
        if (label) setText(label, text);
      },
    );
    const kinds = { unblock: "unblock", block: "block", raise: "override" } as const;
    this.#buttons = Object.entries(kinds).map(([id, kind]) => {
      const button = byId(id, HTMLButtonElement);
      button.addEventListener("click", () => this.#selected && openAction(kind, this.#selected));
      return button;
    });
    // The lists scroll but contain nothing focusable, so keyboards need this to reach them.
    this.#list.tabIndex = 0;
    byId("episodes", HTMLElement).tabIndex = 0;
    byId("end-own", HTMLButtonElement).addEventListener("click", () => this.#override && end(this.#override));
    byId("close-story", HTMLButtonElement).addEventListener("click", close);
  }

  /** @param client the stream's message about the selected client, if it has arrived */
  draw(
    selected: SelectedClient | undefined,
    snapshot: Overview,
    client: LiveClient | null,
    details: ClientDetails,
  ): void {
    this.#selected = selected;
    byId("story-body", HTMLElement).hidden = selected === undefined;
    byId("close-story", HTMLElement).hidden = selected === undefined;
    const hint = byId("story-hint", HTMLElement);
    hint.hidden = selected !== undefined && (client?.problem ?? null) === null && canQueryOwner(selected);
    if (selected === undefined) {
      setText(hint, "Choose a client to see what happened to it.");
      return;
    }
    setText(
      hint,
      client?.problem ??
        "It has asked for little so far, so only a part of its name is known here. Find it by its key to change something.",
    );
    for (const button of this.#buttons) button.disabled = !canQueryOwner(selected);
    setText(byId("story-key", HTMLElement), formatKey(selected.key));
    setText(byId("story-rule", HTMLElement), selected.rule);
    setText(
      byId("story-sentence", HTMLElement),
      client === null && details.demand === "" ? "" : details.sentence,
    );
    setText(byId("story-demand", HTMLElement), details.demand);
    const rule = snapshot.rules.find(({ name }) => name === selected.rule);
    this.#drawOverride(details.own, rule?.windowMs ?? 1, snapshot.now);
    setText(byId("story-switches", HTMLElement), formatSettings(rule ?? {}));
    this.#drawFacts(snapshot, client, rule ?? {});
    this.#drawEvents(client?.story ?? []);
    this.#renderLines(buildLines(details, snapshot));
  }

  #drawOverride(override: ActiveManualChange | undefined, windowMs: number, now: number): void {
    this.#override = override;
    byId("story-own", HTMLElement).hidden = override === undefined;
    if (override === undefined) return;
    const limitText = isUnlimited(override.limit, windowMs)
      ? "Let in"
      : `Its own limit is ${formatCount(override.limit ?? 0)}`;
    const by = formatKey(override.who ?? `token ${override.by}`);
    setText(
      byId("own-limit", HTMLElement),
      `${limitText} until ${formatTimeOfDay(override.until, now)}, by ${by}.`,
    );
  }

  #drawFacts({ chosen: row, now }: Overview, client: LiveClient | null, rule: RuleSettings): void {
    const setFact = (name: string, text: string | null): void => {
      const value = byId(`fact-${name}`, HTMLElement);
      if (value.parentElement !== null) value.parentElement.hidden = text === null;
      setText(value, text ?? "");
    };
    const account = getBusiestAccount(client);
    const used = row?.used ?? 0;
    const hasAccount = account !== undefined && account.epoch > 0;
    setFact(
      "count",
      hasAccount
        ? `${formatCount(account.count)} of ${formatCount(account.limit)}`
        : `${formatCount(used)}, locally`,
    );
    const owner = row?.claimedBy ?? (account?.claimedBy || null);
    const isOwned = owner !== null && (row?.claimed || account?.claimed);
    setFact("owner", isOwned ? `${owner}${account?.busy ? ", busy" : ""}` : "none");
    setFact("epoch", hasAccount ? String(account.epoch) : "–");
    const until = Math.max(row?.blockedUntil ?? 0, account?.blockedUntil ?? 0);
    setFact("blocked", until > now ? `for ${formatTimeLeft(until, now)}` : "no");
    setFact("skew", row?.skewMs == null ? "–" : formatApproxDuration(row.skewMs));
    const { lent: leased, threshold } = getSettingFacts(rule, row, account);
    setFact("lent", leased);
    setFact("threshold", threshold);
  }

  #drawEvents(events: readonly TimelineEvent[]): void {
    const wasAtEnd = this.#list.scrollTop + this.#list.clientHeight >= this.#list.scrollHeight - 8;
    const before = this.#list.childElementCount;
    const occurrences = new Map<string, number>();
    const keyedEvents = events.slice(-EVENTS_MAX).map((event): KeyedTimelineEvent => {
      const name = `${event.at} ${event.what} ${event.pop} ${event.epoch}`;
      const occurrence = occurrences.get(name) ?? 0;
      occurrences.set(name, occurrence + 1);
      return { ...event, id: `${name} ${occurrence}` };
    });
    this.#renderEvents(keyedEvents);
    setAttribute(this.#list, "data-count", String(keyedEvents.length));
    // Follow the end of the list only when the number of events has changed.
    if (wasAtEnd && keyedEvents.length !== before) this.#list.scrollTop = this.#list.scrollHeight;
  }
}

/** Builds one line for each denial period and each manual change. */
function buildLines(
  { episodes: periods, changes }: ClientDetails,
  { now, rules }: Overview,
): readonly TimelineLine[] {
  const windows = new Map(rules.map(({ name, windowMs }) => [name, windowMs]));
  const denied = periods.map(({ id, rule, since, last, denied, pops }): TimelineLine => {
    const [from, to] = [formatTimeOfDay(since, now), formatTimeOfDay(last, now)];
    const where = formatList(
      pops.map(([pop]) => pop),
      POPS_NAMED_MAX,
    );
    return {
      ...{ id, at: since, kind: "blocked", when: from === to ? from : `${from} – ${to}` },
      text: `denied by ${rule}, ${formatTimes(denied)}, from ${where}`,
    };
  });
  const manual = changes.map(
    (change): TimelineLine => ({
      id: `${change.at} ${change.what} ${change.rule}`,
      ...{ at: change.at, kind: change.what === "block" ? "moved" : "released" },
      when: formatTimeOfDay(change.at, now),
      text: describeChange(change, isUnlimited(change.limit, windows.get(change.rule) ?? 1)),
    }),
  );
  return [...denied, ...manual].sort((a, b) => b.at - a.at).slice(0, EVENTS_MAX);
}

function describeChange(
  { what, who, by, rule, seconds, limit }: ManualChangeView,
  hasNoLimit: boolean,
): string {
  const operator = who === undefined ? `token ${by}` : `${formatKey(who)} (token ${by})`;
  const durationText = seconds === undefined ? "" : ` for ${formatApproxDuration(1_000 * seconds)}`;
  const descriptions: Readonly<Record<string, string>> = {
    unblock: "let in",
    reset: "counted anew",
    block: `blocked${durationText}`,
    override:
      limit == null
        ? "given the rule’s limit again"
        : hasNoLimit
          ? `let in without a limit${durationText}`
          : `given a limit of ${formatCount(limit)}${durationText}`,
  };
  return `${descriptions[what] ?? what} under ${rule} by ${operator}`;
}

function describeEvent({ what, pop, epoch, until, at }: TimelineEvent): string {
  switch (what) {
    case "seen":
      return `first seen${pop === null ? "" : ` at ${pop}`}`;
    case "claimed":
      return `claimed${pop === null ? "" : ` by ${pop}`}: one count from here on`;
    case "found":
      return `found by chance${pop === null ? "" : `, last at ${pop}`}, and claimed by a hub: one count from here on`;
    case "moved":
      return `handover: another incarnation of the owner counts, epoch ${epoch}`;
    case "blocked":
      return `blocked everywhere${until === null ? "" : ` for ${formatTimeLeft(until, at)}`}`;
    case "released":
      return "unblocked";
    default:
      return what satisfies never;
  }
}
