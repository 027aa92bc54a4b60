/** If an operator's command accepts a key, it affects that client's requests. Otherwise it explains the problem. */
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { PREFIXES, SPELLINGS, SUFFIXES } from "../address-spellings.ts";
import { createRule, freshWorker } from "./fresh-worker.ts";

const ADMIN_TOKEN = "the token of this test";
const exact = (name: string, key: readonly string[]) =>
  createRule({ key, match: { path: `/${name}` }, limit: 1_000, threshold: 1 });
const RULES = {
  address: exact("address", ["ip"]),
  token: exact("token", ["header:x-api-key"]),
  page: exact("page", ["ip", "path"]),
  verb: exact("verb", ["method"]),
};

type Command = "block" | "override" | "import";

async function createOperator() {
  const worker = await freshWorker({ RULES, ADMIN_TOKEN, ORIGIN: { fetch: async () => new Response("ok") } });
  /** Returns the error or the warning, or `undefined` if the command has accepted the key. */
  async function ban(command: Command, rule: string, key: string): Promise<string | undefined> {
    const body = {
      block: { rule, key, seconds: 3_600 },
      override: { rule, key, seconds: 3_600, limit: 0 },
      import: { blocks: [{ rule, key, until: "forever" }] },
    }[command];
    const response = await worker.fetch(`/_onecount/v1/${command}`, {
      method: "POST",
      headers: { Authorization: `Bearer ${ADMIN_TOKEN}`, "Content-Type": "application/json" },
      body: JSON.stringify(body),
    });
    expect([200, 400]).toContain(response.status);
    const { detail, warning, failed } = await response.json<{
      detail?: string;
      warning?: string;
      failed?: { message: string }[];
    }>();
    return detail ?? warning ?? failed?.[0]?.message;
  }
  async function isRejected(rule: string, ip: string, headers: HeadersInit = {}): Promise<boolean> {
    const response = await worker.fetch(`/${rule}`, { ip, headers });
    await response.text();
    return response.status !== 200;
  }
  return { ban, isRejected };
}

const maybe = <T>(values: readonly T[]) => fc.option(fc.constantFrom(...values), { freq: 2, nil: undefined });

it("whatever spelling of an IP address a command accepts, the client's next request is rejected", async () => {
  const { ban, isRejected } = await createOperator();
  let [clients, accepted] = [0, 0];
  const property = fc.property(
    fc.constantFrom<Command>("block", "override", "import"),
    fc.constantFrom("address", "address", "token", "page"),
    fc.boolean(),
    fc.tuple(maybe(PREFIXES), maybe(SPELLINGS), maybe(SUFFIXES)),
    async (command, rule, isIPv6, [prefix = "", spell = String, suffix = ""]) => {
      clients += 1;
      const ip = isIPv6 ? `2001:db8:${clients}::a` : `198.${18 + (clients >> 8)}.${clients & 255}.7`;
      const key = prefix + spell(ip) + suffix;
      if ((await ban(command, rule, key)) !== undefined) {
        return;
      }
      accepted += 1;
      expect(await isRejected(rule, ip), `${command} ${rule} ${JSON.stringify(key)}`).toBe(true);
    },
  );
  await fc.assert(property, { numRuns: 150, seed: 72 });
  expect(accepted).toBeGreaterThan(5);
});

describe.each<Command>(["block", "import"])("%s", (command) => {
  it.each([
    ["203.0.113.7/32", "203.0.113.7"],
    ["ip=203.0.113.7/32", "203.0.113.7"],
    ["100.99.1.0/24", "100.99.1.7"],
    ["3fff:1::/48", "3fff:1:0:5::7"],
    ["2001:db8::7/128", "2001:db8::7"],
    ["203.0.113.10:443", "203.0.113.10"],
    ["[2001:db8::7]:443", "2001:db8::7"],
  ])("bans %s", async (key, ip) => {
    const { ban, isRejected } = await createOperator();
    for (const rule of ["address", "token"]) {
      // Only the ban of a network also rejects the requests that have an API key.
      const namesClient = key.startsWith("ip=") || key.endsWith(":443");
      const isPartial = command === "block" && rule === "token" && namesClient;
      expect(await ban(command, rule, key)).toEqual(
        isPartial ? expect.stringContaining("header:x-api-key") : undefined,
      );
      expect([await isRejected(rule, ip), await isRejected(rule, "192.0.2.1")]).toEqual([true, false]);
    }
  });

  it.each([
    ["address", "2001:db8::7/32", "needs the form"],
    ["address", "198.51.100.0/33", "the form 192.0.2.0/24"],
    ["address", "203.0.113.*", "the form 203.0.113.0/24"],
    ["address", "203.0.113.5-203.0.113.9", "the form 192.0.2.0/24"],
    ["address", "203.0.113.5 # scraper", "Remove any comment"],
    ["token", "k1 ", "header:x-api-key=…"],
    ["token", "header:x-api-key= k1", "header:x-api-key=…"],
    ["page", "ip=203.0.113.5&path=page", "path=…"],
    ["verb", "get", "method=…"],
    ["verb", "method=get", "method=…"],
  ])("explains why the rule %s cannot use %j", async (rule, key, explanation) => {
    const { ban } = await createOperator();
    expect(await ban(command, rule, key)).toContain(explanation);
  });

  it.each([
    "user-42",
    "203.0.113.5:login",
    "203.0.113.5|/sign-in",
    '["203.0.113.5",7]',
    "key=203.0.113.5 # x",
  ])("accepts the application's own key %s, and leaves the IP address alone", async (key) => {
    const { ban, isRejected } = await createOperator();
    const isInDoubt = command === "block" && !key.startsWith("key=");
    expect(await ban(command, "address", key)).toEqual(
      isInDoubt ? expect.stringContaining("no usage is known") : undefined,
    );
    expect(await isRejected("address", "203.0.113.5")).toBe(false);
  });

  it("bans an API key, and no other", async () => {
    const { ban, isRejected } = await createOperator();
    expect(await ban(command, "token", "k1")).toBeUndefined();
    expect(await isRejected("token", "192.0.2.1", { "x-api-key": "k1" })).toBe(true);
    expect(await isRejected("token", "192.0.2.1", { "x-api-key": "k2" })).toBe(false);
  });
});
