/** Measures in virtual time how long requests wait under the README's rules and the login guide's sample, on sites of three sizes. */
import { formatNumber } from "../../cli/terminal/columns.ts";
import { type Application, createOnecount, PLAIN } from "../../simulation/bill/limiters.ts";
import { loadLoginGuide } from "../../simulation/bill/login-guide.ts";
import { measureWaits, type Site, WARM_UP_MS, type Wait } from "../../simulation/bill/site.ts";
import {
  browsing,
  crowd,
  HOUR,
  logins,
  MINUTE,
  SECOND,
  type Traffic,
} from "../../simulation/bill/traffic.ts";
import { percentile } from "../../simulation/tools/statistics.ts";
import { buildBundle } from "../../simulation/virtual-platform/bundle.ts";
import { SLOW_STARTS, type StartTimes } from "../../simulation/virtual-platform/platform.ts";
import { type Context, createOutcome, type Outcome, percent, tabulate } from "./benchmark.ts";

/** Each seed makes other cities the busiest ones, and their distance to a Durable Object dominates a single run. */
const SEEDS = 8;

interface Usage extends Application {
  readonly createTraffic: (clients: number, lengthMs: number) => Traffic;
  /** The average of that traffic. */
  readonly requestsPerClient: number;
}

/** The rules set no tuning field, because the results are published as those of the default settings. */
const PER_MINUTE: Usage = {
  api: "middleware",
  rule: { limit: 100, window: "1m" },
  createTraffic: browsing,
  requestsPerClient: 6,
};
const USAGES: Readonly<Record<string, Usage>> = {
  minute: PER_MINUTE,
  login: {
    api: "middleware",
    rule: { limit: 5, window: "15m", count: { status: [401] } },
    createTraffic: logins,
    requestsPerClient: 1.45,
  },
  month: { ...PER_MINUTE, api: "limit", rule: { limit: 1_000, window: "month" } },
};

interface Size {
  /** The average time between two requests to the site. */
  readonly everyMs: number;
  readonly measuredMs: number;
}

const SIZES = {
  small: { everyMs: MINUTE, measuredMs: 8 * HOUR },
  medium: { everyMs: SECOND, measuredMs: 15 * MINUTE },
  large: { everyMs: SECOND / 30, measuredMs: 2 * MINUTE },
} as const satisfies Record<string, Size>;

function buildSite(usage: Usage, { everyMs, measuredMs }: Size, objectStartMs?: StartTimes): Site {
  const { createTraffic, requestsPerClient, ...application } = usage;
  const lengthMs = WARM_UP_MS + measuredMs;
  const clients = Math.round(lengthMs / everyMs / requestsPerClient);
  return { ...application, lengthMs, objectStartMs, traffic: createTraffic(clients, lengthMs) };
}

const ONE_TIME_VISITORS: Usage = { ...PER_MINUTE, createTraffic: crowd, requestsPerClient: 1 };

/** On this site, Onecount runs the guide's sample with its two rules. The plain object still has one. */
const LOGIN_GUIDE = "login-guide-small";

export const SITES: Readonly<Record<string, Site>> = {
  ...Object.fromEntries(
    Object.entries(USAGES).flatMap(([rule, usage]) =>
      Object.entries(SIZES).map(([name, size]) => [`${rule}-${name}`, buildSite(usage, size)]),
    ),
  ),
  "minute-small-one-time-visitors": buildSite(ONE_TIME_VISITORS, SIZES.small),
  "minute-small-slow-starts": buildSite(PER_MINUTE, SIZES.small, SLOW_STARTS),
  "login-small-slow-starts": buildSite(USAGES.login as Usage, SIZES.small, SLOW_STARTS),
  [LOGIN_GUIDE]: buildSite(USAGES.login as Usage, SIZES.small),
};

interface Summary {
  /** The share of the requests that waited. */
  readonly waiting: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
}

function summarize(waits: readonly Wait[]): Summary {
  const times = waits.map(({ ms }) => ms);
  return {
    waiting: times.filter((ms) => ms > 0).length / times.length,
    p50Ms: Math.round(percentile(times, 0.5)),
    p99Ms: Math.round(percentile(times, 0.99)),
  };
}

const format = ({ waiting, p50Ms, p99Ms }: Summary): string => `${percent(waiting)}, ${p50Ms}, ${p99Ms}`;

export async function bench({ progress, workloads }: Context): Promise<Outcome> {
  const onecount = createOnecount(await buildBundle());
  const sites = Object.entries(SITES).filter(([name]) => workloads?.test(name) ?? true);
  const rows = [];
  for (const [name, site] of sites) {
    const limiter = name === LOGIN_GUIDE ? await loadLoginGuide() : onecount;
    const waits: Wait[] = [];
    const plainWaits: Wait[] = [];
    for (let seed = 1; seed <= SEEDS; seed++) {
      waits.push(...(await measureWaits(limiter, site, seed)));
      // The plain object waits for one call. It could refund a successful login in the background.
      plainWaits.push(...(await measureWaits(PLAIN, { ...site, api: "limit" }, seed)));
      progress((rows.length + seed / SEEDS) / sites.length);
    }
    rows.push({
      name,
      requests: waits.length,
      inNewIsolate: waits.filter(({ isFirstOfIsolate }) => isFirstOfIsolate).length / waits.length,
      all: summarize(waits),
      plainAll: summarize(plainWaits),
      first: summarize(waits.filter(({ isFirstOfClient }) => isFirstOfClient)),
      plainFirst: summarize(plainWaits.filter(({ isFirstOfClient }) => isFirstOfClient)),
    });
  }
  const table = tabulate(rows, {
    "": ({ name }) => name,
    requests: ({ requests }) => formatNumber(requests),
    "in a new isolate": ({ inNewIsolate }) => percent(inNewIsolate),
    Onecount: ({ all }) => format(all),
    "plain object": ({ plainAll }) => format(plainAll),
    "first of a visit: Onecount": ({ first }) => format(first),
    "first of a visit: plain": ({ plainFirst }) => format(plainFirst),
  });
  const heading = `The share of requests that wait, and the added latency at p50 and p99 in ms, over ${SEEDS} seeds. CPU time is not included.`;
  return createOutcome([heading, table], { sites: rows }, []);
}
