/** The connection status in the corner, and how old the displayed data is. */
import { describeOutages } from "./banner.ts";
import { byId, setAttribute, setText } from "./dom.ts";
import type { State } from "./state.ts";
import type { StreamStatus } from "./stream.ts";

/** The stream sends a message every few seconds. After this time without one, the data is shown as stale. */
const STALE_MS = 8_000;
/** Streams are replaced regularly. Shorter gaps are not shown. */
const HANDOVER_MS = 2_500;

export interface StreamHealth {
  readonly status: StreamStatus;
  /** Time since the last message; `undefined` before the first. */
  readonly silentMs: number | undefined;
  /** True if the page shows an earlier time. */
  readonly isPast: boolean;
}

export function drawStatus(
  state: State,
  { status, silentMs: idleMs, isPast }: StreamHealth,
  now: number,
): void {
  // Hides the short gap between two streams.
  if (status.kind !== "live" && status.kind !== "refused" && (idleMs ?? Infinity) < HANDOVER_MS) return;
  const isStale = status.kind === "live" && (idleMs ?? 0) > STALE_MS;
  const hasTrouble = status.kind === "live" && describeOutages(state, now).length > 0;
  const kind = isStale ? "stale" : hasTrouble ? "trouble" : status.kind;
  setAttribute(byId("status", HTMLElement), "data-kind", kind === "live" && isPast ? "past" : kind);
  const text = isStale
    ? `Stale: no news for ${formatSeconds(idleMs ?? 0)}`
    : kind === "live" && isPast
      ? "Looking back"
      : describeStatus(state, status, idleMs, hasTrouble);
  setText(byId("status-text", HTMLElement), text);
}

const formatSeconds = (ms: number): string => `${Math.round(ms / 1_000)} s`;

function describeStatus(
  { silent: unreachable, pop, mayChange }: State,
  status: StreamStatus,
  idleMs: number | undefined,
  hasTrouble: boolean,
): string {
  const ageNote = idleMs === undefined ? "" : `, figures of ${formatSeconds(idleMs)} ago`;
  switch (status.kind) {
    case "connecting":
      return `Connecting …${ageNote}`;
    case "live": {
      const unreachableNote =
        unreachable.size === 0 ? "" : `; nothing from ${[...unreachable.keys()].join(", ")}`;
      const trouble = hasTrouble ? "; some places count alone" : "";
      return `Live, from ${pop}${unreachableNote}${trouble}${mayChange ? "" : "; this token only looks"}`;
    }
    case "waiting": {
      const seconds = Math.max(1, Math.ceil((status.until - Date.now()) / 1_000));
      return `Stale: ${status.why}. Again in ${seconds} s${ageNote}`;
    }
    case "refused":
      return "The token is refused";
    default:
      return status satisfies never;
  }
}
