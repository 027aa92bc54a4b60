/** The terms on which proposed rules are judged. They were fixed together with the labels, before rules were proposed. */

export interface Labelled {
  /** Seconds since 1970. */
  readonly at: number;
  readonly client: string;
  readonly method: string;
  readonly path: string;
  readonly status: number;
}

/** Days of each made-up site. */
export const MADE_UP_DAYS = 6;

/** Every second day, counted from 1970 in UTC, is for tuning. The others are for measuring only. */
export const isTuning = (at: number): boolean => Math.floor(at / 86_400) % 2 === 0;

const KINDS: readonly ((request: Labelled) => boolean)[] = [
  () => true,
  ({ path }) => !/\.(?:css|js|png|jpe?g|gif|ico|svg|woff2?|ttf)$/.test(path),
  ({ method }) => method === "POST",
  ({ status }) => status >= 400 && status < 500,
];
const WINDOWS_SECONDS = [60, 3_600, 86_400];
const TIMES = 3;
const REQUESTS_MIN = 20;

/**
 * The clients of `requests` that a log can tell from honest ones by counting. In a minute, an hour or a day such a client sent at
 * least 20 requests of a kind (any, no files, POST, answered with 4xx), and over three times as many as any honest client ever did.
 */
export function toldApart(requests: readonly Labelled[], honest: readonly Labelled[]): ReadonlySet<string> {
  const told = new Set<string>();
  for (const isOfKind of KINDS)
    for (const window of WINDOWS_SECONDS) {
      const most = Math.max(0, ...peaks(honest.filter(isOfKind), window).values());
      for (const [client, peak] of peaks(requests.filter(isOfKind), window))
        if (peak >= REQUESTS_MIN && peak > TIMES * most) told.add(client);
    }
  return told;
}

/** The most requests of each client in any window. */
export function peaks(requests: readonly Labelled[], window: number): ReadonlyMap<string, number> {
  const lately = new Map<string, number[]>();
  const most = new Map<string, number>();
  for (const { at, client } of requests.toSorted((a, b) => a.at - b.at)) {
    const times = lately.get(client) ?? [];
    lately.set(client, times);
    times.push(at);
    while ((times[0] as number) <= at - window) times.shift();
    most.set(client, Math.max(most.get(client) ?? 0, times.length));
  }
  return most;
}
