/**
 * The criteria for evaluating proposed rules. They were fixed together with the labels, before any rule was proposed.
 */

export interface Labelled {
  /** Unix time in seconds. */
  readonly at: number;
  readonly client: string;
  readonly method: string;
  readonly path: string;
  readonly status: number;
}

/** The number of days for each generated site. */
export const GENERATED_DAYS = 6;

/** Every second UTC day is for tuning. The others are only for measuring. */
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
 * Finds the clients that request counts can distinguish from legitimate ones. In a minute, an hour or a day, such a
 * client sent at least 20 requests of one kind, and over three times as many as any legitimate client ever did. The
 * kinds are all requests, those other than static files, POST requests, and those with a 4xx response.
 */
export function findClearAbusers(
  requests: readonly Labelled[],
  legitimate: readonly Labelled[],
): ReadonlySet<string> {
  const abusers = new Set<string>();
  for (const isOfKind of KINDS) {
    for (const window of WINDOWS_SECONDS) {
      const highest = Math.max(0, ...getPeaks(legitimate.filter(isOfKind), window).values());
      for (const [client, peak] of getPeaks(requests.filter(isOfKind), window)) {
        if (peak >= REQUESTS_MIN && peak > TIMES * highest) {
          abusers.add(client);
        }
      }
    }
  }
  return abusers;
}

/** Returns each client's most requests in any window. */
export function getPeaks(requests: readonly Labelled[], window: number): ReadonlyMap<string, number> {
  const recent = new Map<string, number[]>();
  const highest = new Map<string, number>();
  for (const { at, client } of requests.toSorted((a, b) => a.at - b.at)) {
    const times = recent.getOrInsert(client, []);
    times.push(at);
    while ((times[0] as number) <= at - window) {
      times.shift();
    }
    highest.set(client, Math.max(highest.get(client) ?? 0, times.length));
  }
  return highest;
}
