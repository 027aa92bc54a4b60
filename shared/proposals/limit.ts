/**
 * Proposes a limit from observed traffic, and formats the reason for it. The replay and the dashboard both
 * use this.
 */

const ROUND_LIMITS = [10, 15, 20, 30, 40, 50, 60, 80];

/**
 * The minimum limit in a rule's first window, by request group: what a person may need, even if no client has
 * so far. For other groups it is 10.
 */
const MIN_LIMITS: ReadonlyMap<string, number> = new Map(
  Object.entries({ "not-found": 20, pages: 30, api: 30, files: 100 }),
);

/**
 * Returns the smallest of 10, 15, 20, 30, 40, 50, 60, 80, 100, 150, … that is at least twice the peak of the
 * busiest legitimate client, because future clients may be busier. For files the factor is three: a person
 * may open the heaviest page in three tabs.
 * @param group the kind of requests, by the name of its proposed rule
 */
export function proposeLimit(group: string, legitimatePeak: number, min = 0): number {
  const needed = Math.max(min, MIN_LIMITS.get(group) ?? 0, (group === "files" ? 3 : 2) * legitimatePeak);
  for (let scale = 1; ; scale *= 10) {
    const found = ROUND_LIMITS.find((round) => round * scale >= needed);
    if (found !== undefined) return found * scale;
  }
}

/** The peak request counts of clients within one window. */
export interface ProposalStats {
  readonly windowMs: number;
  /** The peak of the busiest client that looks legitimate. */
  readonly honest: number;
  /** The peak of each suspicious client that the limit rejects. */
  readonly suspects: readonly number[];
}

const UNITS = [
  [86_400_000, "day"],
  [3_600_000, "hour"],
  [60_000, "minute"],
  [1_000, "second"],
] as const;

const formatNumber = (value: number): string => value.toLocaleString("en-US");

/** `41 a minute`, `3 in 10 minutes`. */
export function formatRate(requests: number, windowMs: number): string {
  const [length, unit] = UNITS.find(([unitMs]) => windowMs % unitMs === 0) ?? [1_000, "second"];
  const perUnit = `${unit === "hour" ? "an" : "a"} ${unit}`;
  return `${formatNumber(requests)} ${windowMs === length ? perUnit : `in ${windowMs / length} ${unit}s`}`;
}

/** `busiest honest client: 41 a minute; 3 that are no people: 900 to 4,000`. */
export function formatProposalStats({ windowMs, honest, suspects }: ProposalStats): string {
  const busiest =
    honest === 0 ? "no honest client sent any" : `busiest honest client: ${formatRate(honest, windowMs)}`;
  if (suspects.length === 0) return `${busiest}; nobody went beyond the limit`;
  const [min, max] = [Math.min(...suspects), Math.max(...suspects)];
  const suspectsLabel =
    suspects.length === 1 ? "1 that is no person" : `${formatNumber(suspects.length)} that are no people`;
  return `${busiest}; ${suspectsLabel}: ${min === max ? "" : `${formatNumber(min)} to `}${formatNumber(max)}`;
}
