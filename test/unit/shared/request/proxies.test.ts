/** Finds the client's IP address behind the proxies in TRUSTED_PROXIES. */
import { describe, expect, it } from "vitest";
import {
  parseTrustedProxies,
  resolveClientIp,
  type TrustedProxies,
} from "../../../../shared/request/proxies.ts";
import { formatVariableProblem } from "../../../../shared/rules/variables/variables.ts";
import { createAttributes } from "../rules/request-fixtures.ts";

const SECRET = "0123456789abcdef";
const WORKERS = "2a06:98c0:3600::103";
const TRUSTED = `10.0.0.0/8, 2001:db8:1::/48 2a06:98c0::/29,worker:Example.com, header:X-Proxy=${SECRET}`;

const resolveIp = (client: string | null, headers: Record<string, string>, trusted: unknown = TRUSTED) =>
  resolveClientIp(
    createAttributes({ client, headers }),
    parseTrustedProxies(trusted).proxies as TrustedProxies,
  );

describe("a request from a trusted network", () => {
  it.each([
    ["203.0.113.9", "203.0.113.9"],
    ["192.0.2.66, 203.0.113.9, 10.0.0.7, 10.0.0.8", "203.0.113.9"],
    ["10.0.0.1,203.0.113.9,::ffff:10.0.0.7", "203.0.113.9"],
    ["no address, 2001:db8:2::1, 2001:DB8:1::7", "2001:db8:2::1"],
    ["203.0.113.9:51554, [2001:db8:1::7]:443", "203.0.113.9"],
    ["[2001:db8:2::1]", "2001:db8:2::1"],
    [`192.0.2.66, ${WORKERS}`, WORKERS],
    ["10.0.0.6, 10.0.0.7", "10.0.0.6"],
    ["192.0.2.66, unknown, 10.0.0.7", "10.0.0.7"],
    ["192.0.2.66, 0x7f.1", "10.0.0.8"],
    ["192.0.2.66,", "10.0.0.8"],
    ["", "10.0.0.8"],
  ])("with X-Forwarded-For %j has the client IP address %s", (list, expected) => {
    expect(resolveIp("10.0.0.8", { "x-forwarded-for": list })).toBe(expected);
  });

  it("takes the client's IP address only from the configured header", () => {
    const trusted = ["2001:db8:1::/48", "client:X-Real-IP"];
    const headers = { "x-forwarded-for": "192.0.2.66" };
    expect(resolveIp("2001:db8:1::8", { ...headers, "x-real-ip": "203.0.113.9" }, trusted)).toBe(
      "203.0.113.9",
    );
    expect(resolveIp("2001:db8:1::8", headers, trusted)).toBe("2001:db8:1::8");
  });
});

describe("X-Forwarded-For on a request from another network", () => {
  it.each<[string, string | null, Record<string, string>, boolean]>([
    ["is trusted with the secret", "198.51.100.1", { "x-proxy": SECRET }, true],
    ["is trusted with the secret over a service binding", null, { "x-proxy": SECRET }, true],
    ["is trusted from a Worker in a trusted zone", WORKERS, { "cf-worker": "example.com" }, true],
    [
      "is trusted from a trusted IPv6 address behind Pseudo IPv4",
      "240.0.0.1",
      { "cf-connecting-ipv6": "2001:db8:1::8" },
      true,
    ],
    ["is ignored without credentials", "198.51.100.1", {}, false],
    ["is ignored without an IP address", null, {}, false],
    ["is ignored with a prefix of the secret", "198.51.100.1", { "x-proxy": SECRET.slice(0, -1) }, false],
    ["is ignored with the secret plus a suffix", "198.51.100.1", { "x-proxy": `${SECRET}0` }, false],
    ["is ignored with a wrong secret", "198.51.100.1", { "x-proxy": `1${SECRET.slice(1)}` }, false],
    [
      "is ignored from a Worker in another zone, even if its network is trusted",
      WORKERS,
      { "cf-worker": "example.org" },
      false,
    ],
    ["is ignored with a forged CF-Worker header", "198.51.100.1", { "cf-worker": "example.com" }, false],
    [
      "is ignored with a forged CF-Connecting-IPv6 header",
      "198.51.100.1",
      { "cf-connecting-ipv6": "2001:db8:1::8" },
      false,
    ],
  ])("%s", (_, client, headers, isTrusted) => {
    for (const list of ["192.0.2.66, 203.0.113.9", `192.0.2.66, 203.0.113.9, ${client ?? "10.0.0.7"}`]) {
      expect(resolveIp(client, { ...headers, "x-forwarded-for": list })).toBe(
        isTrusted ? "203.0.113.9" : client,
      );
    }
  });
});

it("a client that shares the proxy's IP address, as every Worker does, cannot forge its IP address", () => {
  const headers = { "cf-worker": "example.com", "x-forwarded-for": `192.0.2.66, ${WORKERS}, ${WORKERS}` };
  expect(resolveIp(WORKERS, headers)).toBe(WORKERS);
  const customHeaders = { "cf-worker": "example.com", "x-clients": `192.0.2.66, ${WORKERS}` };
  expect(resolveIp(WORKERS, customHeaders, "worker:example.com, client:x-clients")).toBe(WORKERS);
});

describe("TRUSTED_PROXIES", () => {
  it.each([[undefined], [""], [[]]])("trusts no proxy if it is %j", (value) => {
    expect(parseTrustedProxies(value)).toEqual({ problems: [] });
  });

  it.each<[unknown, number]>([
    ["10.0.0.0/8, 10.0.0.0/33", 2],
    ["10.0.0.0/8, x-real-ip", 2],
    ["10.0.0.0/8, client:forwarded", 2],
    ["10.0.0.0/8, client:a, client:b", 3],
    ["client:x-real-ip", 1],
    ["header:x-proxy=hunter2", 1],
    [`header:x(proxy)=${SECRET}`, 1],
    [true, 1],
    [["10.0.0.0/8", ["10.0.0.1"]], 2],
  ])("trusts no proxy if it is %j, and reports the position of the invalid entry", (value, position) => {
    const { proxies, problems } = parseTrustedProxies(value);
    expect(proxies).toBeUndefined();
    expect(problems.map(formatVariableProblem)).toEqual([
      expect.stringMatching(
        `^TRUSTED_PROXIES: expected a list of networks.*, got an invalid entry at position ${position}`,
      ),
    ]);
  });
});
