/** Makes the rule `api` shed load, and observes the effects. Its limit is 20 unless a test says otherwise. */
import { expect } from "vitest";
import { type Deployment, type Isolate, SECOND } from "./deployment.ts";
import { getStatuses } from "./single-rule.ts";

/** Limits that a test can reach quickly. `npm run bench -- --only botnet` uses the real ones. */
export const SMALL_HUBS = { ANNOUNCEMENTS_PER_SECOND: 20, CLAIMS_MAX: 128, LIST_TAGS_MAX: 32 };

/** Lets bots use up their limit, all at the same moment. */
export async function flood(site: Deployment, bots = 120, cost = 20): Promise<void> {
  const { limiter } = site.startIsolate();
  await Promise.all(
    Array.from({ length: bots }, (_, bot) => limiter.limit("api", `10.1.0.${bot}`, { cost })),
  );
  await site.advance(SECOND);
}

/** Sends requests of the default client until one is rejected. */
export async function useUp(isolate: Pick<Isolate, "fetch">): Promise<void> {
  expect(await getStatuses(isolate, 21)).toEqual([...Array(20).fill(200), 429]);
}

/** Sends two requests of the default client to each of twelve new isolates, and counts the allowed ones. */
export async function countAllowedElsewhere(site: Deployment): Promise<number> {
  await site.advance(SECOND);
  const statuses: number[] = [];
  for (const isolate of site.startIsolates(12)) {
    statuses.push(...(await getStatuses(isolate, 2)));
  }
  return statuses.filter((status) => status === 200).length;
}

export const countAnnouncements = ({ network }: Deployment): number =>
  network.calls({ to: "weur", method: "announce" }).length;

/** True if a new client's first request waits, in an isolate that is connected to its hub. */
export async function waits(site: Deployment, path: string, pop = "LHR"): Promise<boolean> {
  const isolate = site.startIsolate(pop);
  await isolate.fetch(path, { ip: "192.0.2.1" });
  const since = site.now;
  expect((await isolate.fetch(path, { ip: "192.0.2.2" })).status).toBe(200);
  return site.now > since;
}
