/** The world map: a badge with a number for each POP, and arcs from POPs to owners. */
import { HEIGHT, LAND, PLACES, WIDTH } from "onecount:world";
import type { VNode } from "preact";
import { useMemo } from "preact/hooks";
import { formatKey } from "../../../../shared/keys/display.ts";
import { formatCompact, formatRate, pluralize } from "../format.ts";
import { type Point, spreadPoints } from "../traffic/placement.ts";
import { useDashboard, useWidth } from "./context.ts";

/** The maximum number of badges. Above it, only the busiest POPs get one, and the others are dots. */
const BADGES_MAX = { wide: 24, narrow: 8 };
/** The minimum horizontal and vertical distance between badges in pixels. */
const BADGE_SPACING = { x: 52, y: 58 };
const NARROW_PX = 480;
/** The maximum number of arcs for all clients. The arcs with the most clients are drawn. */
const FLOWS_MAX = 40;
/** Up to this many POPs, each has an arc to a client's owner. Above it, only the POPs that saw the client have one. */
const ARCS_FROM_ALL_MAX = 12;

export interface PopBadge {
  readonly pop: string;
  /** Decides which POPs get a badge. */
  readonly weight: number;
  readonly count: string;
  /** Explains the count to screen readers. */
  readonly label: string;
  readonly isOwner?: boolean;
  readonly isForwarding?: boolean;
  readonly isBlocking?: boolean;
}

interface Arc {
  readonly from: string;
  readonly to: string;
  /** `forward` is for one client, and `flow` for all. */
  readonly kind: "forward" | "flow";
}

/** Returns the arcs from the POPs that forward a client's requests to its owner. */
export function buildForwardArcs(badges: readonly PopBadge[]): readonly Arc[] {
  const owner = badges.find(({ isOwner }) => isOwner)?.pop;
  if (owner === undefined) {
    return [];
  }
  return badges
    .filter(
      ({ pop, isForwarding, weight }) =>
        pop !== owner && isForwarding && (badges.length <= ARCS_FROM_ALL_MAX || weight >= 1),
    )
    .map(({ pop }) => ({ from: pop, to: owner, kind: "forward" }));
}

interface TrafficMapProps {
  /** The requests per second at the selected time; `undefined` for the present. */
  readonly pastRates?: ReadonlyMap<string, number> | undefined;
  /** Shows the selected client's requests, if there is one. */
  readonly followsClient?: boolean;
  readonly onPop?: (pop: string) => void;
}

/** The map for the data from the stream. */
export function TrafficMap({ pastRates, followsClient, onPop }: TrafficMapProps): VNode {
  const { store, model } = useDashboard();
  const { chosen, flows, pops: reporting } = model.snapshot;
  const rates = pastRates ?? store.state.series.rates;
  const pops = [
    ...new Set([...(store.cluster?.info.pops.map(({ name }) => name) ?? []), ...reporting, ...rates.keys()]),
  ];
  const client = followsClient ? store.ui.client : undefined;
  const badges = pops.filter(Boolean).map((pop): PopBadge => {
    const rate = rates.get(pop) ?? 0;
    if (client === undefined) {
      return { pop, weight: rate, count: formatRate(rate), label: `${formatRate(rate)} requests per second` };
    }
    const { used = 0, claimed = false, blockedUntil = 0 } = chosen?.pops.get(pop) ?? {};
    return {
      pop,
      weight: used,
      count: formatCompact(used),
      label: `${pluralize(used, "request")} of ${formatKey(client.key)} allowed`,
      isOwner: chosen?.claimed === true && chosen.claimedBy === pop,
      isForwarding: claimed,
      isBlocking: blockedUntil > model.now,
    };
  });
  const allFlows = pastRates
    ? []
    : flows.slice(0, FLOWS_MAX).map(({ from, to }): Arc => ({ from, to, kind: "flow" }));
  return <WorldMap badges={badges} arcs={client ? buildForwardArcs(badges) : allFlows} onPop={onPop} />;
}

interface WorldMapProps {
  readonly badges: readonly PopBadge[];
  readonly arcs: readonly Arc[];
  /** Makes the badges buttons. */
  readonly onPop?: ((pop: string) => void) | undefined;
}

export function WorldMap({ badges, arcs, onPop }: WorldMapProps): VNode {
  const [ref, width] = useWidth();
  const getCity = (pop: string): Point | undefined => {
    const city = Object.hasOwn(PLACES, pop) ? PLACES[pop] : undefined;
    return city && { x: (city[1] * width) / WIDTH, y: (city[2] * width) / WIDTH };
  };
  const mappable = badges.filter(({ pop }) => getCity(pop) !== undefined);
  const busiest = new Set(
    mappable
      .toSorted((a, b) => b.weight - a.weight)
      .slice(0, width < NARROW_PX ? BADGES_MAX.narrow : BADGES_MAX.wide),
  );
  const shown = mappable.filter((badge) => busiest.has(badge));
  const positions = useMemo(() => {
    const size = { x: width, y: (width * HEIGHT) / WIDTH };
    const margin = { x: BADGE_SPACING.x / 2, y: BADGE_SPACING.y / 2 };
    const points = spreadPoints(
      shown.flatMap(({ pop }) => getCity(pop) ?? []),
      BADGE_SPACING,
      size,
      margin,
    );
    return new Map(shown.map(({ pop }, index) => [pop, points[index]]));
  }, [width, shown.map(({ pop }) => pop).join()]);
  const getPosition = (pop: string): Point | undefined => positions.get(pop) ?? getCity(pop);
  const unmapped = badges.filter((badge) => !mappable.includes(badge));
  return (
    <>
      <div class="map" ref={ref}>
        <svg class="land" viewBox={`0 0 ${WIDTH} ${HEIGHT}`} aria-hidden="true">
          <path d={LAND} />
        </svg>
        <svg class="arcs" aria-hidden="true">
          {mappable.map(({ pop }) => {
            const [city, badge] = [getCity(pop), getPosition(pop)];
            return (
              city &&
              badge && (
                <path
                  key={pop}
                  class="city"
                  d={`M${badge.x} ${badge.y}L${city.x} ${city.y}m-1.500 0a1.500 1.500 0 1 0 3 0a1.500 1.500 0 1 0-3 0`}
                />
              )
            );
          })}
          {arcs.map(({ from, to, kind }) => {
            const [start, end] = [getPosition(from), getPosition(to)];
            return start && end && <path key={`${from} ${to}`} class={kind} d={buildArcPath(start, end)} />;
          })}
        </svg>
        <ul aria-label="POPs">
          {shown.map((badge) => {
            const { x = 0, y = 0 } = getPosition(badge.pop) ?? {};
            return (
              <li
                key={badge.pop}
                data-pop={badge.pop}
                style={{
                  left: `${(100 * x) / (width || 1)}%`,
                  top: `${(100 * y * WIDTH) / ((width || 1) * HEIGHT)}%`,
                }}
              >
                <Badge badge={badge} onPop={onPop} />
              </li>
            );
          })}
        </ul>
      </div>
      {unmapped.length > 0 && (
        <p class="footnote">
          Not on the map: {unmapped.map(({ pop, count }) => `${pop} ${count}`).join(", ")}
        </p>
      )}
    </>
  );
}

function Badge({
  badge,
  onPop,
}: {
  readonly badge: PopBadge;
  readonly onPop: WorldMapProps["onPop"];
}): VNode {
  const { store } = useDashboard();
  const { pop, count, label, isOwner, isForwarding, isBlocking } = badge;
  const classes = [
    "badge",
    isOwner && "owns",
    isForwarding && "forwards",
    isBlocking && "blocks",
    count === "0" && "is-idle",
  ];
  const state = [
    isOwner && "the owner is here",
    isBlocking ? "rejects locally" : isForwarding && "forwards to the owner",
  ];
  const announcements = store.announcements.get(pop);
  const content = (
    <>
      {/* A new key restarts the animation for each announcement. */}
      {announcements && <span key={announcements} class="pulse" />}
      <span class="shape" aria-hidden="true" data-count={count} />
      <span class="name">{pop}</span>
      <span class="unseen">
        , {PLACES[pop]?.[0]}: {[label, ...state].filter(Boolean).join(", ")}.{onPop && " Send one request."}
      </span>
    </>
  );
  const className = classes.filter(Boolean).join(" ");
  return onPop ? (
    <button type="button" class={className} onClick={() => onPop(pop)}>
      {content}
    </button>
  ) : (
    <div class={className}>{content}</div>
  );
}

/** A flat arc that passes above both points. */
function buildArcPath(from: Point, to: Point): string {
  const lift = 0.22 * Math.hypot(to.x - from.x, to.y - from.y) + 8;
  const y = Math.max(4, Math.min(from.y, to.y) - lift);
  return `M${from.x} ${from.y}Q${(from.x + to.x) / 2} ${y} ${to.x} ${to.y}`;
}
