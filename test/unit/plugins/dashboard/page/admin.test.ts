/** The dashboard's calls to the HTTP API. */
import { afterEach, expect, it, vi } from "vitest";
import { executeAction } from "../../../../../plugins/dashboard/page/admin.ts";

afterEach(() => void vi.unstubAllGlobals());

it("an action returns the API's warning, so that the operator sees it", async () => {
  const warning = "the rule is not enforced";
  vi.stubGlobal("fetch", async () => Response.json({ accounts: [{ everywhereBy: 7 }], warning }));
  const client = { rule: "api", key: "ann", hash: null };
  expect(await executeAction({ base: "/", token: "secret" }, client, { kind: "block", seconds: 60 })).toEqual(
    {
      effectiveAt: 7,
      warning,
    },
  );
});

it("sends a year with a unit, because the API refuses such a bare number", async () => {
  const fetch = vi.fn(async (_: string, __: RequestInit) => Response.json({ accounts: [] }));
  vi.stubGlobal("fetch", fetch);
  const client = { rule: "api", key: "ann" } as Parameters<typeof executeAction>[1];
  await executeAction({ base: "/", token: "secret" }, client, { kind: "block", seconds: 31_536_000 });
  expect(JSON.parse(String(fetch.mock.calls[0]?.[1].body))).toMatchObject({ seconds: "31536000s" });
});
