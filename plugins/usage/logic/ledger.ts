/**
 * Counts usage parts at a collector, each exactly once and in its source's order. Two collectors with the
 * same parts have the same counts.
 */
import type { AckedSeqs, UsagePart } from "./parts.ts";
import { NO_SPLIT, type Split } from "./split.ts";

export type SourcePositions = Readonly<Record<string, readonly [seq: number, hour: number]>>;

export interface HourlyUsage {
  readonly key: string;
  label: string | undefined;
  /** Hours since the Unix epoch. */
  readonly hour: number;
  admitted: number;
  denied: number;
  /** It is empty or missing, because only owners know how usage is paid for. */
  split?: Split | undefined;
}

/**
 * The number of hours after which a source is dropped. Older usage is refused, because it might be counted
 * twice.
 */
export const SOURCE_HOURS = 48;

export class Ledger {
  /** The sequence number and the hour of each source's last part. */
  readonly #sources: Map<string, readonly [seq: number, hour: number]>;
  /** Counts that are not in the final table yet, by hour and key. */
  #pending = new Map<string, HourlyUsage>();

  constructor(sources: SourcePositions = {}) {
    this.#sources = new Map(Object.entries(sources));
  }

  /** The sources in their stored format. */
  get sources(): SourcePositions {
    return Object.fromEntries(this.#sources);
  }

  get ackedSeqs(): AckedSeqs {
    return Object.fromEntries(Array.from(this.#sources, ([source, [seq]]) => [source, seq]));
  }

  getAckedSeq(source: string): number {
    return this.#sources.get(source)?.[0] ?? 0;
  }

  /**
   * Accepts and returns the new parts, which the caller must then count. A part whose predecessor is missing
   * is skipped, because the other collector may have both.
   */
  acceptNewParts(parts: readonly UsagePart[], currentHour: number): readonly UsagePart[] {
    for (const [source, [, hour]] of this.#sources) {
      if (isHourExpired(hour, currentHour)) {
        this.#sources.delete(source);
      }
    }
    const inOrder = [...parts].sort((a, b) => a.seq - b.seq);
    return inOrder.filter((part) => {
      if (part.seq !== this.getAckedSeq(part.source) + 1 || isHourExpired(part.hour, currentHour)) {
        return false;
      }
      this.#sources.set(part.source, [part.seq, part.hour]);
      return true;
    });
  }

  count({ hour, rows, hasSplit }: UsagePart): void {
    for (const [key, admitted, denied, label] of rows) {
      this.#add({ key, label, hour, admitted, denied, split: hasSplit ? NO_SPLIT : undefined });
    }
  }

  /** True if a client has counts of that day that are not in the final table yet. */
  has(day: number, key: string): boolean {
    for (let hour = 24 * day; hour < 24 * (day + 1); hour += 1) {
      if (this.#pending.has(`${hour} ${key}`)) {
        return true;
      }
    }
    return false;
  }

  #add(usage: HourlyUsage): void {
    const { hour, key, admitted, denied, label, split } = usage;
    const name = `${hour} ${key}`;
    const known = this.#pending.get(name);
    if (known === undefined) {
      this.#pending.set(name, usage);
      return;
    }
    known.admitted += admitted;
    known.denied += denied;
    known.label = label ?? known.label;
    known.split &&= split;
  }

  /** Counts that are not in the final table yet. */
  get pending(): Iterable<Readonly<HourlyUsage>> {
    return this.#pending.values();
  }

  get size(): number {
    return this.#pending.size;
  }

  clearPending(): void {
    this.#pending = new Map();
  }
}

/** Returns true if usage from that hour is too old to accept. */
export const isHourExpired = (hour: number, currentHour: number): boolean =>
  hour + SOURCE_HOURS <= currentHour;
