/** What `HubConnection` tells the rest of its isolate about gaps and unbans. */
import { expect, it, vi } from "vitest";
import { ListedClients } from "../../../shared/isolate/bans/listed-clients.ts";
import { KnownClaims } from "../../../shared/isolate/claims/known-claims.ts";
import { encodeAnnouncements } from "../../../shared/protocol/announcements.ts";
import { durationMs, epochMs } from "../../../shared/time.ts";
import { deploy, HOUR, MINUTE, SECOND } from "../support/deployment.ts";

/** Longer than a running request takes to show a sign of life, and much shorter than a connection lasts. */
const SILENCE_MS = 5_000;

async function connectToHub() {
  const clients = {
    rules: [],
    invalidateBlocks: vi.fn(),
    records: vi.fn(() => []),
    listLongLeases: () => [],
    listed: new ListedClients(),
    knownClaims: new KnownClaims(),
  };
  const handlers = {
    onUnblock: vi.fn(),
    onAnnouncements() {},
    onGroups() {},
    onWatched() {},
    onRuleChanges() {},
  };
  const site = await deploy({
    hasHubClass: true,
    worker(scope) {
      const { HubConnection, Outbox, OwnerClient } = scope.load("internals");
      const env = scope.env as never;
      return new HubConnection(
        clients as never,
        new OwnerClient(env, vi.fn(), vi.fn()),
        env,
        new Outbox([]),
        handlers,
      );
    },
  });
  const isolate = site.startIsolate();
  const connect = () =>
    isolate.run((connection, ctx) => connection.ensureConnected("weur", epochMs(site.now), ctx));
  const getState = () =>
    isolate.run((connection, ctx) => ({
      disconnectedMs: connection.getDisconnectedMs(epochMs(site.now)),
      wantsConnection: connection.onRequest(epochMs(site.now), ctx),
    }));
  await connect();
  await site.advance(100);
  return { site, isolate, clients, handlers, connect, getState };
}

const CONNECTED = { disconnectedMs: 0, wantsConnection: false };

it("an isolate whose hub connection was cancelled reports the gap, invalidates its blocks and reconnects", async () => {
  const { site, isolate, clients, connect, getState } = await connectToHub();
  isolate.cancelInvocations();
  await site.advance(SILENCE_MS);
  expect(await getState()).toEqual({ disconnectedMs: SILENCE_MS + 100, wantsConnection: true });
  await connect();
  expect(clients.invalidateBlocks).toHaveBeenCalledOnce();
  expect(isolate.worker.catchesUpBy).toBeGreaterThan(site.now);
  await site.advance(100);
  expect(await getState()).toEqual(CONNECTED);
  // The isolate returns its leases when the new connection ends without a successor.
  clients.records.mockClear();
  await isolate.drain();
  expect(clients.records).toHaveBeenCalledOnce();
});

it("a connection whose request keeps running is not replaced early", async () => {
  const { site, getState } = await connectToHub();
  for (let second = 0; second < 24; second += 1) {
    await site.advance(SECOND);
    expect(await getState()).toEqual(CONNECTED);
  }
});

// An isolate may report a rejection after the hub has seen the unban. Only that isolate can then correct the dashboard.
it("notifies an isolate's plug-ins of an unban, with the time for which the client is still over its limit", async () => {
  const { site, isolate, handlers } = await connectToHub();
  const unban = {
    ruleVersion: "0".repeat(16),
    epoch: 1,
    version: 1,
    claimedMs: durationMs(0),
    recall: [],
    unbanned: true,
  };
  await isolate.object("weur").announce(
    encodeAnnouncements([
      { ...unban, key: "a".repeat(32) },
      { ...unban, key: "b".repeat(32), fullMs: durationMs(HOUR) },
    ]),
  );
  await site.advance(SECOND);
  const minutes = handlers.onUnblock.mock.calls.map(([key, until, now]) => [
    key[0],
    Math.round((until - now) / MINUTE),
  ]);
  expect(minutes).toEqual([
    ["a", 0],
    ["b", 60],
  ]);
});
