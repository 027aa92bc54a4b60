/**
 * Measures what 100,000 ordinary users over 1,000 isolates ask of the hubs. One in SCALE of both runs in virtual time, so
 * each isolate has its full traffic, and the hubs' figures are extrapolated.
 */
import { formatNumber } from "../../cli/terminal/columns.ts";
import { CLAIMS_MAX } from "../../coordinator/hub/claims/claim-store.ts";
import { ANNOUNCEMENTS_PER_SECOND } from "../../shared/hub/announcement-load.ts";
import { REGIONS } from "../../shared/places/region.ts";
import { type Application, createOnecount, WINDOWS } from "../../simulation/bill/limiters.ts";
import { type Measurement, measureBill, type Workload } from "../../simulation/bill/measure.ts";
import { SECOND, steady } from "../../simulation/bill/traffic.ts";
import { buildBundle } from "../../simulation/virtual-platform/bundle.ts";
import { atMost, type Context, createOutcome, fixed, type Outcome, percent, tabulate } from "./benchmark.ts";

const USERS = 100_000;
const ISOLATES = 1_000;
const SCALE = 250;
const ISOLATES_PER_USER = 3;
/** The events per second that a hub can serve. */
const HUB_CAPACITY = 500;
const WARM_UP_WINDOWS = 2;
const MEASURED_WINDOWS = 3;

type Rules = Omit<Application, "api">;

interface Case {
  readonly rules: Rules;
  readonly scale?: number;
  readonly isolatesPerUser?: number;
}

/** Within an hour or a day, a user reaches many isolates. */
const LONG_WINDOW = { scale: 500, isolatesPerUser: 30 };

const CASES: Readonly<Record<string, Case>> = {
  "20 per minute": { rules: { rule: { limit: 20, window: "1m" } } },
  "60 per minute": { rules: { rule: { limit: 60, window: "1m" } } },
  "100 per minute": { rules: { rule: { limit: 100, window: "1m" } } },
  "100 per hour": { rules: { rule: { limit: 100, window: "1h" } }, ...LONG_WINDOW },
  "100 per 24 hours": { rules: { rule: { limit: 100, window: "24h" } }, ...LONG_WINDOW },
};

interface OrdinaryUsers extends Workload {
  readonly users: number;
  readonly windowSeconds: number;
}

/** Each user sends at random times, at its own rate of 30 to 60 % of the first rule's limit. */
export function buildOrdinaryUsers(
  rules: Rules,
  users: number,
  isolatesPerUser: number = ISOLATES_PER_USER,
): OrdinaryUsers {
  const windowMs = WINDOWS[rules.rule.window ?? "1m"];
  return {
    ...rules,
    api: "limit",
    users,
    windowSeconds: windowMs / SECOND,
    isolates: Math.max(isolatesPerUser, ISOLATES / SCALE),
    warmUpMs: WARM_UP_WINDOWS * windowMs,
    traffic: (random, isolates) =>
      Array.from({ length: users }, (_, client) => {
        const everyMs = windowMs / (rules.rule.limit * (0.3 + (0.3 * (client + 0.5)) / users));
        // Users that all started at once would be a flood of new clients.
        const start = random() * windowMs;
        const lengthMs = (WARM_UP_WINDOWS + MEASURED_WINDOWS) * windowMs - start;
        return steady({ clients: 1, everyMs, lengthMs })(random, isolatesPerUser).map(({ at, isolate }) => ({
          at: start + at,
          client,
          isolate: (client + isolate) % isolates,
        }));
      }).flat(),
  };
}

/** Returns the announcements per second and user. Every hub receives each of them. */
export const getAnnouncementRate = (
  { users, windowSeconds }: OrdinaryUsers,
  { byRole }: Measurement,
): number =>
  (byRole.hub.callsByMethod.announce ?? 0) / REGIONS.length / users / (MEASURED_WINDOWS * windowSeconds);

const formatUsers = (multiple: number): string => formatNumber(Number((USERS * multiple).toPrecision(2)));

export async function bench({ progress }: Context): Promise<Outcome> {
  const onecount = createOnecount(await buildBundle());
  const rows = [];
  for (const [name, { rules, scale = SCALE, isolatesPerUser }] of Object.entries(CASES)) {
    const workload = buildOrdinaryUsers(rules, USERS / scale, isolatesPerUser);
    const bill = await measureBill(onecount, workload);
    const { connections, messages } = bill.byRole.hub;
    const announcements = USERS * getAnnouncementRate(workload, bill);
    rows.push({
      name,
      bill,
      announcements,
      // Short claims are too few to count. At worst, each announcement is a new one that lasts two windows.
      claims: isolatesPerUser ? scale * bill.claims : announcements * 2 * workload.windowSeconds,
      // At worst, all isolates are in one region. The isolates of the long windows are not to scale.
      events: isolatesPerUser
        ? undefined
        : announcements + (SCALE * (connections + messages)) / (MEASURED_WINDOWS * workload.windowSeconds),
    });
    progress(rows.length / Object.keys(CASES).length);
  }
  const table = tabulate(rows, {
    limit: ({ name }) => name,
    "announcements/s": ({ announcements }) => announcements.toFixed(0),
    "events/s at a hub": ({ events }) => events?.toFixed(0) ?? "-",
    claims: ({ claims }) => formatNumber(Math.round(claims)),
    "users before shedding": ({ announcements, claims }) =>
      formatUsers(Math.min(ANNOUNCEMENTS_PER_SECOND / announcements, CLAIMS_MAX / claims)),
    "users that saturate a hub": ({ events }) =>
      events === undefined ? "-" : formatUsers(HUB_CAPACITY / events),
    allowed: ({ bill }) => percent(bill.allowed / bill.requests),
    waiting: ({ bill }) => percent(bill.waited / bill.requests),
    "$/million": ({ bill }) => fixed(bill.usdPerMillion),
  });
  const title = `${formatNumber(USERS)} users at 30 to 60 % of their limit, each on ${ISOLATES_PER_USER} of ${formatNumber(ISOLATES)} isolates.
One in ${SCALE} users and isolates runs. In the long windows, one in ${LONG_WINDOW.scale} users runs, on ${LONG_WINDOW.isolatesPerUser} isolates.
The hubs' load is multiplied back, as if they never shed announcements.`;
  const goals = rows.flatMap(({ name, events }) =>
    events === undefined
      ? []
      : atMost(`${name}: at most ${HUB_CAPACITY} events per second at a hub`, events, HUB_CAPACITY),
  );
  return createOutcome([title, table], { rows }, goals);
}
