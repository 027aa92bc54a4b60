/** k6's metrics, and the aggregates that thresholds and summaries use. */
import { RunnerError } from "./error.ts";

export type Kind = "counter" | "rate" | "trend";
export type Tags = Readonly<Record<string, string>>;

/** The samples of a metric, or only those with certain tags. */
export class Series {
  readonly kind: Kind;
  /** Only a trend keeps its values. */
  values: number[] = [];
  samples = 0;
  /** The sum of all values. For a rate, the number of values other than zero. */
  sum = 0;

  constructor(kind: Kind) {
    this.kind = kind;
  }

  add(value: number): void {
    this.samples += 1;
    this.sum += this.kind === "rate" ? Number(value !== 0) : value;
    if (this.kind === "trend") {
      this.values.push(value);
    }
  }

  clear(): void {
    this.values = [];
    this.samples = 0;
    this.sum = 0;
  }

  /** Computes `count`, `rate`, `avg`, `min`, `med`, `max` or `p(N)`. Without samples it returns 0, as k6 does. */
  aggregate(name: string, seconds: number): number {
    if (this.kind === "counter" && name === "count") {
      return this.sum;
    }
    if (this.kind === "counter" && name === "rate") {
      return seconds === 0 ? 0 : this.sum / seconds;
    }
    if (this.kind === "rate" && name === "rate") {
      return this.samples === 0 ? 0 : this.sum / this.samples;
    }
    if (this.kind === "trend") {
      if (name === "avg") {
        return this.samples === 0 ? 0 : this.sum / this.samples;
      }
      const share = SHARES[name] ?? Number(/^p\((\d+(?:\.\d+)?)\)$/.exec(name)?.[1] ?? Number.NaN) / 100;
      if (share >= 0 && share <= 1) {
        return this.#quantile(share);
      }
    }
    throw new RunnerError(`the built-in runner cannot compute ${name} for a ${this.kind}`);
  }

  /** Interpolates linearly between the two nearest values. */
  #quantile(share: number): number {
    const sorted = this.values.toSorted((a, b) => a - b);
    const position = share * (sorted.length - 1);
    const low = sorted[Math.floor(position)] ?? 0;
    return low + ((sorted[Math.ceil(position)] ?? 0) - low) * (position - Math.floor(position));
  }
}

const SHARES: Readonly<Record<string, number>> = { min: 0, med: 0.5, max: 1 };

interface TaggedSeries {
  readonly name: string;
  readonly tags: Tags;
  readonly series: Series;
}

/** All metrics of a run. */
export class Registry {
  readonly series = new Map<string, Series>();
  readonly #tagged: TaggedSeries[] = [];

  declare(name: string, kind: Kind): void {
    const known = this.series.get(name);
    if (known === undefined) {
      this.series.set(name, new Series(kind));
    } else if (known.kind !== kind) {
      throw new RunnerError(`metric ${name} is a ${known.kind} and a ${kind}`);
    }
  }

  /** Returns the series for `name` or `name{tag:value,…}`, which collects from now on. Throws for an unknown metric. */
  watch(selector: string): Series {
    const [, name = "", inner] = /^([^{]+)(?:\{(.*)\})?$/.exec(selector) ?? [];
    const whole = this.series.get(name);
    if (whole === undefined) {
      throw new RunnerError(`there is no metric ${selector}`);
    }
    if (inner === undefined) {
      return whole;
    }
    const known = this.series.get(selector);
    if (known !== undefined) {
      return known;
    }
    const series = new Series(whole.kind);
    this.#tagged.push({ name, tags: parseTags(inner), series });
    this.series.set(selector, series);
    return series;
  }

  clear(): void {
    for (const series of this.series.values()) {
      series.clear();
    }
  }

  add(name: string, value: number | boolean, tags: Tags = {}): void {
    this.series.get(name)?.add(Number(value));
    for (const tagged of this.#tagged) {
      if (tagged.name !== name) {
        continue;
      }
      if (Object.entries(tagged.tags).every(([tag, wanted]) => tags[tag] === wanted)) {
        tagged.series.add(Number(value));
      }
    }
  }
}

function parseTags(text: string): Tags {
  return Object.fromEntries(
    text.split(",").map((pair) => {
      const [tag = "", ...value] = pair.split(":");
      return [tag.trim(), value.join(":").trim()];
    }),
  );
}
