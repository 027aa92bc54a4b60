/** What a trap costs the hubs, and what other clients notice of it. */
import { expect, it } from "vitest";
import { DAY, type Deployment, type Isolate, MINUTE, SECOND } from "../support/deployment.ts";
import { getInTurn } from "../support/requests.ts";
import { deployTrap, importBans, range, visit } from "../support/trap.ts";

/** The bytes to each of 20 isolates count this often, as for 800 isolates. */
const WEIGHT = 40;
/** An assumed 100 MB per second. */
const HUB_BYTES_PER_MS = 100_000;

/** Makes a hub spend time on the bytes that it sends. Returns a function that reads their sum. */
function limitBandwidth({ network }: Deployment): () => number {
  let [sent, paid] = [0, 0];
  network.inject({ to: "weur", method: "frame-out" }, ({ args: [data] }) => {
    sent += WEIGHT * (typeof data === "string" ? data.length : (data as ArrayBuffer).byteLength);
    return undefined;
  });
  network.getCapacity = ({ name }) => {
    if (name !== "weur") {
      return 500;
    }
    const eventMs = 2 + (sent - paid) / HUB_BYTES_PER_MS;
    paid = sent;
    return SECOND / eventMs;
  };
  return () => sent;
}

it.each([
  { perSecond: 1, seconds: 15, megabytes: 1, rows: 32 },
  { perSecond: 50, seconds: 5, megabytes: 6, rows: 5 },
])("applies $perSecond bans per second at 800 isolates", async ({ perSecond, seconds, megabytes, rows }) => {
  const site = await deployTrap();
  await importBans(site.startIsolate(), range(10_000, 1_400), (index) => site.now + DAY / 2 + index * SECOND);
  await site.advance(MINUTE);
  const pops = range(0, 20).map(() => site.startIsolate());
  const visitAfter = (ms: number, pop: Isolate, path: string, client: number) =>
    site.advance(ms).then(() => visit(pop, path, client));
  const visitors = range(0, 5 * (5 + seconds)).map((n) =>
    visitAfter(200 * n, getInTurn(pops, n), "/", 1_000 + n),
  );
  await site.advance(5 * SECOND);
  const getSentBytes = limitBandwidth(site);
  site.platform.takeMeter();

  const bots = range(0, perSecond * seconds);
  const trapped = bots.map((bot) =>
    visitAfter((bot * SECOND) / perSecond, getInTurn(pops, bot), "/trap", bot),
  );
  const returned = bots.map((bot) =>
    visitAfter((bot / perSecond + 1) * SECOND, getInTurn(pops, bot + 7), "/", bot),
  );
  // A client that moves to another isolate needs the hub to revoke its lease.
  const underLimit = range(0, 6).flatMap((client) =>
    range(0, 95).map((n) =>
      visitAfter(
        SECOND + 150 * client + 30 * n,
        getInTurn(pops, client + (n < 20 ? 0 : 1)),
        "/api/items",
        2_000 + client,
      ),
    ),
  );
  const statuses = await Promise.all(
    [trapped, returned, underLimit, visitors].map(async (group) => [
      ...new Set((await Promise.all(group)).flat()),
    ]),
  );
  expect(statuses).toEqual([[403], [429], [200], [200]]);
  expect(getSentBytes() / seconds / 1e6).toBeLessThan(megabytes);
  expect(site.platform.takeMeter().hub.rowsWritten / bots.length).toBeLessThan(rows);
});

it("writes few rows while old bans end as fast as new ones come", async () => {
  const site = await deployTrap();
  const pop = site.startIsolate();
  const firstEnd = site.now + 15 * MINUTE;
  await importBans(pop, range(10_000, 5_000), (index) => firstEnd + index * SECOND);
  await site.advanceTo(firstEnd);
  site.platform.takeMeter();
  for (const bot of range(0, 8)) {
    await Promise.all([visit(pop, "/trap", bot), site.advance(SECOND)]);
  }
  const { hub } = site.platform.takeMeter();
  expect(hub.rowsWritten / 8).toBeLessThan(32);
});
