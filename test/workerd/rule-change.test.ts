/**
 * An isolate starts after a temporary rule change. The owner does not know the change, and rejects the first
 * request.
 */
import { afterEach, expect, it, vi } from "vitest";
import { createRule, createRuleName, freshWorker } from "./fresh-worker.ts";

afterEach(() => {
  vi.restoreAllMocks();
});

const ADMIN_TOKEN = "a-token-that-is-long-enough-for-tests";

it.each([{ mode: "shadow" }, { limit: 9 }])(
  "a new isolate waits for its hub before it rejects, so the change %j allows the request",
  async (change) => {
    // The clock stands still, so the wait for the hub's first frame cannot time out on a slow machine.
    vi.spyOn(Date, "now").mockReturnValue(Date.now());
    const name = createRuleName();
    const RULES = { [name]: createRule({ limit: 1, threshold: 1 }) };
    const shared = { RULES, ADMIN_TOKEN, KEY_SECRET: crypto.randomUUID() };
    const first = await freshWorker(shared);
    expect((await first.fetch("/")).status).toBe(200);
    const changed = await first.fetch(`/_onecount/v1/rules/${name}`, {
      method: "POST",
      headers: { Authorization: `Bearer ${ADMIN_TOKEN}` },
      body: JSON.stringify({ ...change, seconds: 60 }),
    });
    expect(changed.status).toBe(200);

    const later = await freshWorker(shared);
    expect((await later.fetch("/")).status).toBe(200);
  },
);
