/** Who sent a request, where TRUSTED_PROXIES names proxies. */
import { describe, expect, it } from "vitest";
import {
  parseTrustedProxies,
  resolveClientIp,
  type TrustedProxies,
} from "../../../shared/request/proxies.ts";
import { formatVariableProblem } from "../../../shared/rules/variables.ts";
import { traitsOf } from "./traits.ts";

const SECRET = "0123456789abcdef";
const WORKERS = "2a06:98c0:3600::103";
const TRUSTED = `10.0.0.0/8, 2001:db8:1::/48 2a06:98c0::/29,worker:Example.com, header:X-Proxy=${SECRET}`;

const sender = (client: string | null, headers: Record<string, string>, trusted: unknown = TRUSTED) =>
  resolveClientIp(traitsOf({ client, headers }), parseTrustedProxies(trusted).proxies as TrustedProxies);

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
  ])("with X-Forwarded-For %j is of %s", (list, expected) => {
    expect(sender("10.0.0.8", { "x-forwarded-for": list })).toBe(expected);
  });

  it("names the client only in the header that the owner chose", () => {
    const trusted = ["2001:db8:1::/48", "client:X-Real-IP"];
    const headers = { "x-forwarded-for": "192.0.2.66" };
    expect(sender("2001:db8:1::8", { ...headers, "x-real-ip": "203.0.113.9" }, trusted)).toBe("203.0.113.9");
    expect(sender("2001:db8:1::8", headers, trusted)).toBe("2001:db8:1::8");
  });
});

describe("a request from elsewhere", () => {
  it.each<[string, string | null, Record<string, string>, boolean]>([
    ["the secret", "198.51.100.1", { "x-proxy": SECRET }, true],
    ["the secret, over a service binding", null, { "x-proxy": SECRET }, true],
    ["a trusted zone", WORKERS, { "cf-worker": "example.com" }, true],
    ["a trusted address behind Pseudo IPv4", "240.0.0.1", { "cf-connecting-ipv6": "2001:db8:1::8" }, true],
    ["nothing", "198.51.100.1", {}, false],
    ["no address", null, {}, false],
    ["the beginning of the secret", "198.51.100.1", { "x-proxy": SECRET.slice(0, -1) }, false],
    ["more than the secret", "198.51.100.1", { "x-proxy": `${SECRET}0` }, false],
    ["another secret", "198.51.100.1", { "x-proxy": `1${SECRET.slice(1)}` }, false],
    ["another zone, though its network is trusted", WORKERS, { "cf-worker": "example.org" }, false],
    ["a zone that it made up", "198.51.100.1", { "cf-worker": "example.com" }, false],
    ["an IPv6 address that it made up", "198.51.100.1", { "cf-connecting-ipv6": "2001:db8:1::8" }, false],
  ])("with %s", (_, client, headers, isBelieved) => {
    for (const list of ["192.0.2.66, 203.0.113.9", `192.0.2.66, 203.0.113.9, ${client ?? "10.0.0.7"}`])
      expect(sender(client, { ...headers, "x-forwarded-for": list })).toBe(
        isBelieved ? "203.0.113.9" : client,
      );
  });
});

it("a client with the proxy's own address, as any Worker has, cannot name itself", () => {
  const headers = { "cf-worker": "example.com", "x-forwarded-for": `192.0.2.66, ${WORKERS}, ${WORKERS}` };
  expect(sender(WORKERS, headers)).toBe(WORKERS);
  const own = { "cf-worker": "example.com", "x-clients": `192.0.2.66, ${WORKERS}` };
  expect(sender(WORKERS, own, "worker:example.com, client:x-clients")).toBe(WORKERS);
});

describe("TRUSTED_PROXIES", () => {
  it.each([[undefined], [""], [[]]])("trusts nobody as %j", (said) => {
    expect(parseTrustedProxies(said)).toEqual({ problems: [] });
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
  ])("trusts nobody as %j, and says where it is wrong without showing a secret", (said, place) => {
    const { proxies, problems } = parseTrustedProxies(said);
    expect(proxies).toBeUndefined();
    expect(problems.map(formatVariableProblem)).toEqual([
      expect.stringMatching(
        `^TRUSTED_PROXIES: expected a list of networks.*, got an invalid entry at position ${place}`,
      ),
    ]);
  });
});
