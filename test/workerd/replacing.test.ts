/** A shorter ban and a long reason in the real runtime. `test/virtual/bans/` has the details. */
import { expect, it } from "vitest";
import { createRule, freshWorker } from "./fresh-worker.ts";

const ADMIN_TOKEN = "the token of this test";
const RULES = { replacing: createRule({ match: { path: "/api" }, limit: 1_000, exact: true }) };

it.each([
  ["replacing", "192.0.2.31", "192.0.2.31"],
  ["replacing", "192.0.2.32/30", "192.0.2.33"],
  ["*", "192.0.2.37", "192.0.2.37"],
])(
  "a permanent ban under %s of %s is set with any reason, and only replace shortens it",
  async (rule, key, ip) => {
    const worker = await freshWorker({
      RULES,
      ADMIN_TOKEN,
      ORIGIN: { fetch: async () => new Response("ok") },
    });
    const ban = async (fields: object) => {
      const response = await worker.fetch("/_onecount/v1/block", {
        method: "POST",
        headers: { Authorization: `Bearer ${ADMIN_TOKEN}` },
        body: JSON.stringify({ rule, key, ...fields }),
      });
      return response.json();
    };
    /** The rejection of a permanent ban has no `Retry-After`. */
    const visit = async () => {
      const response = await worker.fetch("/api", { ip });
      await response.text();
      return [response.status, response.headers.has("Retry-After")];
    };

    await ban({ seconds: "forever", reason: "x".repeat(300) });
    expect(await ban({ seconds: 600, reason: "" })).toMatchObject({ keptLongerBan: true });
    await expect.poll(visit, { timeout: 20_000 }).toEqual([429, false]);

    expect(await ban({ seconds: 600, replace: true })).not.toHaveProperty("keptLongerBan");
    await expect.poll(visit, { timeout: 20_000 }).toEqual([429, true]);
  },
);
