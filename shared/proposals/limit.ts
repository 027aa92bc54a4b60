/** The limit that is proposed for what clients did, and the line that says why. The replay and the live page share both. */

const ROUND = [10, 15, 20, 30, 40, 50, 60, 80];

/** What a person may need of these requests in a rule's first window, even if nobody has so far. Of others it is 10. */
const LEAST: ReadonlyMap<string, number> = new Map(
  Object.entries({ "not-found": 20, pages: 30, api: 30, files: 100 }),
);

/**
 * The smallest of 10, 15, 20, 30, 40, 50, 60, 80, 100, 150, … that is twice what the busiest honest client needed, as tomorrow's may
 * be busier. Files get three times that: a person opens the heaviest page in three tabs.
 * @param group the kind of requests, by the name that its proposed rule has
 */
export function limitFor(group: string, honest: number, least = 0): number {
  const needed = Math.max(least, LEAST.get(group) ?? 0, (group === "files" ? 3 : 2) * honest);
  for (let scale = 1; ; scale *= 10) {
    const found = ROUND.find((round) => round * scale >= needed);
    if (found !== undefined) return found * scale;
  }
}

/** The most that clients sent within one window. */
export interface ProposalFigures {
  readonly windowMs: number;
  /** Of the busiest client that looks honest. */
  readonly honest: number;
  /** Of each suspect that the limit denies. */
  readonly suspects: readonly number[];
}

const UNITS = [
  [86_400_000, "day"],
  [3_600_000, "hour"],
  [60_000, "minute"],
  [1_000, "second"],
] as const;

const figure = (value: number): string => value.toLocaleString("en-US");

/** `41 a minute`, `3 in 10 minutes`. */
export function paceText(requests: number, windowMs: number): string {
  const [length, unit] = UNITS.find(([one]) => windowMs % one === 0) ?? [1_000, "second"];
  const one = `${unit === "hour" ? "an" : "a"} ${unit}`;
  return `${figure(requests)} ${windowMs === length ? one : `in ${windowMs / length} ${unit}s`}`;
}

/** `busiest honest client: 41 a minute; 3 that are no people: 900 to 4,000`. */
export function figuresText({ windowMs, honest, suspects }: ProposalFigures): string {
  const busiest =
    honest === 0 ? "no honest client sent any" : `busiest honest client: ${paceText(honest, windowMs)}`;
  if (suspects.length === 0) return `${busiest}; nobody went beyond the limit`;
  const [least, most] = [Math.min(...suspects), Math.max(...suspects)];
  const who = suspects.length === 1 ? "1 that is no person" : `${figure(suspects.length)} that are no people`;
  return `${busiest}; ${who}: ${least === most ? "" : `${figure(least)} to `}${figure(most)}`;
}
