/**
 * Keeps the reports that a hub has not written yet in the attachment of one open WebSocket. An attachment outlasts
 * hibernation and costs no row, so a small site's hub can accept a report from every connection.
 */
import { type DurationMs, durationMs, type EpochMs } from "../../shared/time.ts";

/** The platform allows an attachment 16 KiB. */
const PARKED_BYTES_MAX = 12_000;
const ENTRY_OVERHEAD_BYTES = 32;

/** A deployment closes all connections and loses the parked reports, so they are written after this time. */
export const PARKED_MAX: DurationMs = durationMs(60_000);

export type ParkedReport = readonly [at: EpochMs, frame: Uint8Array];

export class ParkedReports {
  #entries: ParkedReport[] = [];
  #bytes = 0;
  #holder: WebSocket | undefined;
  /** False once a report has been refused. Later ones build on it, so none is parked until the next write. */
  #isComplete = true;

  get isComplete(): boolean {
    return this.#isComplete;
  }

  /** Takes over the reports that a socket has held since before the hub's hibernation, and returns them. */
  adopt(socket: WebSocket): readonly ParkedReport[] {
    const entries: unknown = socket === this.#holder ? undefined : socket.deserializeAttachment();
    if (!Array.isArray(entries)) {
      return [];
    }

    for (const entry of entries) {
      this.add(entry);
    }
    this.#holder = socket;
    return entries;
  }

  /** Call `attach` afterwards. */
  add(entry: ParkedReport): void {
    const [oldestAt] = this.#entries[0] ?? entry;
    this.#bytes += entry[1].length + ENTRY_OVERHEAD_BYTES;
    this.#isComplete &&= this.#bytes <= PARKED_BYTES_MAX && Math.abs(entry[0] - oldestAt) < PARKED_MAX;
    if (this.#isComplete) {
      this.#entries.push(entry);
    }
  }

  isHeldBy(socket: WebSocket): boolean {
    return socket === this.#holder;
  }

  /** Moves the reports to a socket. Without a socket, they are only in memory. */
  attach(socket: WebSocket | undefined): void {
    if (socket !== this.#holder) {
      this.#holder?.serializeAttachment(null);
    }
    this.#holder = this.#entries.length > 0 ? socket : undefined;
    this.#holder?.serializeAttachment(this.#entries);
  }

  /** Called when the hub has written all reports. */
  clear(): void {
    this.attach(undefined);
    this.#entries = [];
    this.#bytes = 0;
    this.#isComplete = true;
  }
}
