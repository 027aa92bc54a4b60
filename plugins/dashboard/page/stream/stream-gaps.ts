/**
 * Counts how often the stream has missed a part of the hubs' history. The page queries the history again only after such a
 * gap, because each query is a billed request to all nine hubs. Pure.
 */
import {
  type Counts,
  LIMITED_SHOWN_MAX,
  type LimitedClients,
  type LiveMessage,
} from "../../../api/logic/dashboard-stream.ts";
import { type DenialPeriodView, MINUTES_REPEATED_FOR } from "../../../metrics/logic/messages.ts";

export class StreamGaps {
  /** The gaps in the traffic of each minute. */
  traffic = 0;
  /** The gaps in the denial periods. */
  periods = 0;
  /** For each region that is not connected now, the time of the stream's last message before it was lost. */
  readonly #lostAt = new Map<string, number>();
  readonly #connected = new Set<string>();
  readonly #limited = new Map<string, LimitedClients>();

  /** @param previousAt the time of the previous message */
  onMessage(message: LiveMessage, previousAt: number): void {
    switch (message.kind) {
      case "hello":
        for (const region of this.#connected) {
          this.#onLost(region, previousAt);
        }
        break;
      case "silent":
        this.#onLost(message.region, previousAt);
        break;
      case "counts":
        this.#onCounts(message);
        break;
      case "limited":
        if (hasMissedPeriods(this.#limited.get(message.region), message)) {
          this.periods += 1;
        }
        this.#limited.set(message.region, message);
        break;
    }
  }

  #onLost(region: string, at: number): void {
    this.#connected.delete(region);
    if (!this.#lostAt.has(region)) {
      this.#lostAt.set(region, at);
    }
  }

  #onCounts({ region, at, minutes }: Counts): void {
    const lostForMs = at - (this.#lostAt.get(region) ?? at);
    if (minutes === undefined || lostForMs > MINUTES_REPEATED_FOR) {
      this.traffic += 1;
    }

    this.#lostAt.delete(region);
    this.#connected.add(region);
  }
}

/** The stream lists only a region's worst open periods. The final state of a period is only in the history. */
function hasMissedPeriods(before: LimitedClients | undefined, { clients, changes }: LimitedClients): boolean {
  if (clients.length >= LIMITED_SHOWN_MAX) {
    return true;
  }
  if (before === undefined) {
    return false;
  }

  const open = new Set(clients.map(getClientId));
  const hasPeriodEnded = before.clients.some((period) => !open.has(getClientId(period)));
  // An operator may have ended a period that the stream never listed.
  const hasNewChange = changes.at(-1)?.at !== before.changes.at(-1)?.at;
  return hasPeriodEnded || hasNewChange;
}

const getClientId = ({ rule, hash }: DenialPeriodView): string => `${rule}.${hash}`;
