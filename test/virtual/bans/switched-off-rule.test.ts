/** A rule that a temporary change has switched off starts no automatic ban, even through an isolate that missed the change. */
import { describe, expect, it } from "vitest";
import { deploy, HOUR, type Isolate, MINUTE, SECOND } from "../support/deployment.ts";
import { ADMIN_TOKEN, callApi } from "../support/requests.ts";

const login = { match: { path: "/" }, limit: 3, window: "15m", block_for: "1d" } as const;
const other = { match: { path: "/" }, limit: 100, window: "1m", exact: true } as const;
const CALL = { rule: "login", key: "203.0.113.1" };

const WAYS = {
  middleware: async (isolate: Isolate) => (await isolate.fetch("/")).ok,
  binding: async (isolate: Isolate) => (await isolate.service.limit(CALL)).success,
  http: async (isolate: Isolate) => (await callApi(isolate, "/v1/limit", CALL)).body.decision.success,
};

describe.each(["off", "shadow"])("in the mode %s", (mode) => {
  it.each([
    ["middleware", 3, { login }],
    ["middleware", 3, { other, login }],
    ["binding", 3, { login }],
    ["http", 3, { login }],
    ["middleware", 4, { login }],
  ] as const)("the %s bans a client only for its %i earlier requests (%#)", async (way, earlier, rules) => {
    const site = await deploy({ rules, env: { ADMIN_TOKEN } });
    const quiet = site.startIsolate();
    for (let sent = 0; sent < earlier; sent += 1) {
      await WAYS[way](quiet);
    }
    await site.advance(90 * SECOND);
    await callApi(site.startIsolate(), "/v1/rules/login", { mode, seconds: 600, confirm: true });
    await site.advance(MINUTE);
    expect(await WAYS[way](quiet)).toBe(true);
    await site.advance(HOUR);
    await site.resetObjects();
    for (const isolate of [site.startIsolate(), quiet]) {
      expect(await WAYS[way](isolate)).toBe(earlier <= login.limit);
    }
  });
});
