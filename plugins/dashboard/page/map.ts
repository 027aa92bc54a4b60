/** The map: a badge with a number for each POP, arcs to owners, and a ring for each announcement. */

import { HEIGHT, LAND, PLACES, WIDTH } from "onecount:world";
import { formatKey } from "../../../shared/keys/display.ts";
import { byId, createKeyedList, html, setAttribute, setText, svg } from "./dom.ts";
import { formatCompact, formatRate } from "./format.ts";
import type { Overview } from "./overview.ts";
import { type Point, spreadPoints } from "./placement.ts";

/** The maximum number of badges. Above it, only the busiest POPs get one, and the others are dots. */
const BADGES_MAX = { wide: 24, narrow: 8 };
/**
 * The maximum number of arcs for clients other than the selected one. The arcs with the most clients are
 * drawn.
 */
const FLOWS_MAX = 40;
/**
 * Up to this many POPs, each has an arc to the owner. Above it, only the POPs that saw the client have one.
 */
const ARCS_FROM_ALL_MAX = 12;
/** The minimum horizontal and vertical distance between badges in pixels, on wide and narrow maps. */
const BADGE_SPACING = { wide: { x: 50, y: 62 }, narrow: { x: 38, y: 52 } };
const NARROW_PX = 480;
/** A badge that was moved farther than this gets a leader line to its real location. */
const LEADER_PX = 6;

export interface MapOptions {
  /** The POPs that are shown from the start. */
  readonly pops: readonly string[];
  /** Called for a click on a POP. If missing, badges are not buttons. */
  readonly onPop: ((pop: string) => void) | undefined;
}

interface Badge {
  readonly pop: string;
  readonly count: string;
  readonly kind: string;
  readonly words: string;
}

export class LiveMap {
  readonly #options: MapOptions;
  readonly #map = byId("map", HTMLElement);
  readonly #arcs = byId("arcs", SVGSVGElement);
  readonly #cityLayer = svg("g");
  readonly #lines = svg("g");
  readonly #pulses = svg("g");
  readonly #setBadges: (badges: readonly Badge[]) => void;
  readonly #pulsing = new Set<string>();
  #width = 0;
  /** The positions of the badges, by POP. Recomputed when the POPs or the width change. */
  #badgePositions: ReadonlyMap<string, Point> = new Map();
  #layoutKey = "";
  #linesKey = "";

  constructor(options: MapOptions) {
    this.#options = options;
    const land = byId("land", SVGSVGElement);
    land.setAttribute("viewBox", `0 0 ${WIDTH} ${HEIGHT}`);
    land.append(svg("path", { d: LAND }));
    this.#arcs.append(this.#cityLayer, this.#lines, this.#pulses);
    this.#setBadges = createKeyedList(
      byId("badges", HTMLElement),
      ({ pop }: Badge) => pop,
      ({ pop }) => this.#createBadge(pop),
      (element, badge) => this.#updateBadge(element, badge),
    );
    new ResizeObserver(([entry]) => {
      this.#width = entry?.contentRect.width ?? 0;
      this.onResize?.();
    }).observe(this.#map);
    this.#width = this.#map.clientWidth;
  }

  /** Called when the map needs to be drawn again. */
  onResize: (() => void) | undefined;

  draw(snapshot: Overview, rates: ReadonlyMap<string, number>): void {
    const pops = [...new Set([...this.#options.pops, ...snapshot.pops])];
    const mappable = pops.filter((pop) => PLACES[pop] !== undefined);
    const getWeight = (pop: string): number =>
      (snapshot.chosen?.pops.get(pop)?.used ?? 0) * 1e6 + (rates.get(pop) ?? 0);
    const maxBadges = this.#isNarrow ? BADGES_MAX.narrow : BADGES_MAX.wide;
    const badged =
      mappable.length <= maxBadges
        ? mappable
        : mappable.toSorted((a, b) => getWeight(b) - getWeight(a)).slice(0, maxBadges);
    this.#layOutBadges(badged, mappable);
    this.#setBadges(badged.map((pop) => buildBadge(pop, snapshot, rates, this.#options.onPop !== undefined)));
    this.#drawArcs(
      snapshot,
      mappable.length <= ARCS_FROM_ALL_MAX ? mappable : [...(snapshot.chosen?.pops.keys() ?? [])],
    );
    const unmapped = pops.filter((pop) => PLACES[pop] === undefined);
    const note = byId("elsewhere", HTMLElement);
    note.hidden = unmapped.length === 0;
    setText(
      note,
      `Not on the map: ${unmapped.map((pop) => `${pop} ${formatBadgeCount(pop, snapshot, rates)}`).join(", ")}`,
    );
  }

  /** Draws a ring at the owner's POP. */
  pulse(pop: string | null, isBlock: boolean): void {
    const at = pop === null ? undefined : this.#getPosition(pop);
    // Draw one ring at a time for each POP, even with a thousand announcements per second.
    if (pop === null || at === undefined || this.#pulsing.has(pop)) return;
    if (matchMedia("(prefers-reduced-motion: reduce)").matches || document.hidden) return;
    this.#pulsing.add(pop);
    const ring = svg("circle", {
      class: isBlock ? "pulse of-block" : "pulse",
      cx: String(at.x),
      cy: String(at.y),
      r: "20",
    });
    const end = (): void => {
      ring.remove();
      this.#pulsing.delete(pop);
    };
    ring.addEventListener("animationend", end, { once: true });
    this.#pulses.append(ring);
  }

  get #isNarrow(): boolean {
    return this.#width < NARROW_PX;
  }

  #getPosition(pop: string): Point | undefined {
    return this.#badgePositions.get(pop) ?? this.#getCityPosition(pop);
  }

  #getCityPosition(pop: string): Point | undefined {
    const city = PLACES[pop];
    const scale = this.#width / WIDTH;
    return city && { x: city[1] * scale, y: city[2] * scale };
  }

  #layOutBadges(badged: readonly string[], mappable: readonly string[]): void {
    const layoutKey = `${this.#width} ${badged.join()} ${mappable.length}`;
    if (layoutKey === this.#layoutKey) return;
    this.#layoutKey = layoutKey;
    const height = (this.#width * HEIGHT) / WIDTH;
    const spacing = this.#isNarrow ? BADGE_SPACING.narrow : BADGE_SPACING.wide;
    const cities = badged.flatMap((pop) => this.#getCityPosition(pop) ?? []);
    const points = spreadPoints(
      cities,
      spacing,
      { x: this.#width, y: height },
      { x: spacing.x / 2, y: spacing.y / 2 },
    );
    // The number is in the middle of the badge and the name below it.
    const up = (spacing.y - spacing.x) / 2;
    const positions = points.map(({ x, y }) => ({ x: Math.round(x), y: Math.round(y - up) }));
    this.#badgePositions = new Map(
      badged.flatMap((pop, index) => (positions[index] ? [[pop, positions[index]] as const] : [])),
    );
    this.#cityLayer.replaceChildren(
      ...badged.flatMap((_, index) => createLeaderLine(cities[index], positions[index])),
      ...mappable.flatMap((pop) => {
        const at = this.#getCityPosition(pop);
        return at ? [svg("circle", { class: "place", cx: String(at.x), cy: String(at.y), r: "2" })] : [];
      }),
    );
    this.#linesKey = "";
  }

  #createBadge(pop: string): HTMLElement {
    const shape = svg(
      "svg",
      { viewBox: "-23 -23 46 46", "aria-hidden": "true" },
      svg("circle", { class: "ring", r: "21.5" }),
      svg("circle", { class: "shape", r: "17" }),
      svg("path", {
        class: "shape octagon",
        d: "M-7.5 -17.500h15l10.500 10.500v15l-10.500 10.500h-15l-10.500-10.500v-15z",
      }),
      svg("text", { y: "0.5" }),
    );
    const name = html("span", { class: "name" }, pop);
    const { onPop } = this.#options;
    const badge = onPop
      ? html("button", { type: "button", class: "badge" }, shape, name, html("span", { class: "unseen" }))
      : html("div", { role: "img", class: "badge" }, shape, name);
    if (onPop) badge.addEventListener("click", () => onPop(pop));
    return html("li", { "data-pop": pop }, badge);
  }

  #updateBadge(item: HTMLElement, { pop, count, kind, words: label }: Badge): void {
    const badge = item.firstElementChild as HTMLElement;
    const position = this.#badgePositions.get(pop);
    const text = badge.querySelector("text");
    if (position === undefined || text === null) return;
    item.style.left = `${position.x}px`;
    item.style.top = `${position.y}px`;
    setAttribute(badge, "class", `badge ${kind}`);
    const srOnly = badge.querySelector(".unseen");
    if (srOnly === null) setAttribute(badge, "aria-label", label);
    else setText(srOnly, label);
    setAttribute(text, "class", count.length > 3 ? "is-long" : "");
    setText(text, count);
  }

  #drawArcs({ chosen: selected, flows }: Overview, from: readonly string[]): void {
    const owner = selected?.claimed === true ? selected.claimedBy : null;
    const arcs = [
      ...flows.slice(0, FLOWS_MAX).map(({ from, to, clients }) => ({
        from,
        to,
        kind: "flow",
        width: 1 + Math.min(2, Math.log2(clients) / 2),
      })),
      ...(owner === null ? [] : from)
        .filter((pop) => pop !== owner)
        .map((pop) => ({ from: pop, to: owner ?? "", kind: "forward", width: 2.25 })),
    ];
    const linesKey = JSON.stringify(arcs);
    if (linesKey === this.#linesKey) return;
    this.#linesKey = linesKey;
    this.#arcs.classList.toggle("has-chosen", selected !== undefined);
    this.#lines.replaceChildren(
      ...arcs.flatMap(({ from, to, kind, width }) => {
        const [start, end] = [this.#getPosition(from), this.#getPosition(to)];
        if (start === undefined || end === undefined) return [];
        return [svg("path", { class: kind, d: buildArcPath(start, end), "stroke-width": width.toFixed(1) })];
      }),
    );
  }
}

/** The number on a badge: for the selected client, or for all requests. */
const formatBadgeCount = (
  pop: string,
  { chosen: selected }: Overview,
  rates: ReadonlyMap<string, number>,
): string =>
  selected === undefined ? formatRate(rates.get(pop) ?? 0) : formatCompact(selected.pops.get(pop)?.used ?? 0);

function buildBadge(
  pop: string,
  snapshot: Overview,
  rates: ReadonlyMap<string, number>,
  isButton: boolean,
): Badge {
  const { chosen: selected, now } = snapshot;
  const at = selected?.pops.get(pop);
  const isOwner = selected?.claimed === true && selected.claimedBy === pop;
  const isBlocking = (at?.blockedUntil ?? 0) > now;
  const isClaimed = at?.claimed === true;
  const count = formatBadgeCount(pop, snapshot, rates);
  const kinds = [isOwner && "owns", isBlocking && "blocks", isClaimed && "asks", count === "0" && "is-idle"];
  const countText =
    selected === undefined
      ? `${count} requests a second`
      : `${count} requests of ${formatKey(selected.key)} admitted`;
  const labelParts = [
    // A button already shows the POP's name, so its label continues from there.
    `${isButton ? "" : pop}, ${PLACES[pop]?.[0]}: ${countText}`,
    ...(isOwner ? ["the owner is here"] : []),
    ...(isBlocking ? ["blocks it"] : isClaimed ? ["forwards to the owner"] : []),
  ];
  return {
    pop,
    count,
    kind: kinds.filter((kind) => kind !== false).join(" "),
    words: `${labelParts.join(", ")}.${isButton ? " Send one request." : ""}`,
  };
}

/** A flat arc that passes above both points. */
function buildArcPath(from: Point, to: Point): string {
  const lift = 0.22 * Math.hypot(to.x - from.x, to.y - from.y) + 8;
  const x = (from.x + to.x) / 2;
  const y = Math.max(4, Math.min(from.y, to.y, (from.y + to.y) / 2) - lift);
  return `M${from.x} ${from.y}Q${x} ${y} ${to.x} ${to.y}`;
}

function createLeaderLine(city: Point | undefined, position: Point | undefined): SVGElement[] {
  if (city === undefined || position === undefined) return [];
  if (Math.hypot(city.x - position.x, city.y - position.y) < LEADER_PX) return [];
  return [svg("path", { class: "leader", d: `M${city.x} ${city.y}L${position.x} ${position.y}` })];
}
