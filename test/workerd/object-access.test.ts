/** Which requests the `fetch` handler of a Durable Object accepts. */
import { runInDurableObject } from "cloudflare:test";
import { env } from "cloudflare:workers";
import { describe, expect, it } from "vitest";
import { encodeEnvelope } from "../../shared/protocol/codec.ts";
import { LEASE_SCHEMA, SCHEMA } from "../../shared/protocol/schema.ts";

const UPGRADE = { headers: { Upgrade: "websocket" } };
const CALL = { method: "POST", body: encodeEnvelope(SCHEMA, []) };

describe.each(["KEY_OWNER", "REGION_HUB"] as const)("an object of %s", (binding) => {
  const createObject = (): DurableObjectStub =>
    (env[binding] as unknown as DurableObjectNamespace).getByName(crypto.randomUUID());

  it.each([
    "https://example.com/agents/key-owner/weur?schema=99",
    "https://example.com/watch?schema=99",
    "https://example.com/live",
    "https://example.com/listWindows",
    "https://example.com/?https://hub/watch?schema=99",
    "https://hub.example.com/watch?schema=99",
    "http://hub/watch?schema=99",
    "https://hub/agents/key-owner/weur?schema=99",
    "https://hub/watch/key-owner/weur?schema=99",
    "https://hub/listWindows",
    "https://object/parties/key-owner/listWindows",
  ])("refuses %s, and stores nothing", async (url) => {
    const object = createObject();
    for (const init of [UPGRADE, CALL, {}]) {
      const response = await object.fetch(url, init);
      expect([response.status, await response.text()]).toEqual([403, expect.stringContaining("Onecount")]);
    }
    expect(await runInDurableObject(object, (_, { storage }) => [...storage.kv.list()])).toEqual([]);
  });

  // Never change these URLs: isolates and objects of version 0.12.0 use them during a deployment.
  it.each([
    `https://hub/watch?feed=&number=0&schema=${LEASE_SCHEMA}&source=1&listed=&networks=&compact&tables=partial`,
    "https://hub/live?",
  ])("accepts a WebSocket to %s", async (url) => {
    const { status, webSocket } = await createObject().fetch(url, UPGRADE);
    expect(status).toBe(101);
    webSocket?.accept();
    webSocket?.close();
  });

  it("accepts a call from another object", async () => {
    const response = await createObject().fetch("https://object/listWindows", CALL);
    await response.arrayBuffer();
    expect(response.status).toBe(200);
  });
});
