/** Which IP addresses count as one client. */
import { describe, expect, it } from "vitest";
import { maskKey } from "../../../shared/keys/display.ts";
import { deploy } from "../support/deployment.ts";

const ONCE = { match: { path: "/**" }, limit: 1, window: "10m" } as const;

/** Sends four requests, with 1 to 4 in place of `#`, and returns how many are allowed. */
async function countClients(pattern: string, send: (ip: string) => Promise<boolean>): Promise<number> {
  let allowed = 0;
  for (const digit of "1234") {
    allowed += Number(await send(pattern.replace("#", digit)));
  }
  return allowed;
}

it.each([
  ["2001:db8::#", {}, 1],
  ["ip=2001:db8::#", {}, 1],
  ["2001:db8:#::1", {}, 4],
  ["2001:db8::#", { ipv6_prefix: 128 }, 4],
  ["198.51.100.#", {}, 4],
  ["198.51.100.#", { ipv4_prefix: 24 }, 1],
  ['a","2001:db8::#', {}, 4],
])("%s in a key list, with %j, is %i clients", async (pattern, fields, clients) => {
  const { limiter } = (await deploy({ rules: { once: { ...ONCE, ...fields } } })).startIsolate();
  for (const user of ["ann", "bob"]) {
    expect(await countClients(pattern, async (ip) => (await limiter.limit("once", [ip, user])).success)).toBe(
      clients,
    );
  }
});

it.each([
  ["x-forwarded-for", "64:ff9b::198.51.100.#", 4],
  ["x-forwarded-for", "64:ff9b:1::c633:640#", 4],
  ["x-forwarded-for", "2001:db8:#::1:46532", 4],
  ["x-forwarded-for", "2001:db8::#:a:b:c:443", 4],
  ["cloudfront-viewer-address", "2001:db8::#:a:b:c:443", 1],
  ["cloudfront-viewer-address", "2001:db8:2:#:a:b:c:d:46532", 4],
  ["cloudfront-viewer-address", "198.51.100.#:46532", 4],
])("%s: %s from a trusted proxy is %i clients", async (header, pattern, clients) => {
  const env = { TRUSTED_PROXIES: `192.0.2.1,client:${header}` };
  const isolate = (await deploy({ rules: { once: ONCE }, env })).startIsolate();
  const send = async (ip: string) =>
    (await isolate.fetch("/", { ip: "192.0.2.1", headers: { [header]: ip } })).ok;
  expect(await countClients(pattern, send)).toBe(clients);
});

it.each(["198.51.100.0/24", "64:ff9b::/96"])("deny = [%s] rejects a NAT64 client", async (range) => {
  const isolate = (await deploy({ rules: { once: { ...ONCE, deny: [range] } } })).startIsolate();
  expect((await isolate.fetch("/", { ip: "64:ff9b::198.51.100.1" })).status).toBe(403);
});

describe("ipv4_prefix", () => {
  it.each([
    [24, "198.51.100.#", 1],
    [24, "198.51.#.1", 4],
    [30, "198.51.100.#", 2],
    [15, "198.#.0.1", 3],
  ])("%i counts %s as %i clients", async (ipv4_prefix, pattern, clients) => {
    const isolate = (await deploy({ rules: { once: { ...ONCE, ipv4_prefix } } })).startIsolate();
    expect(await countClients(pattern, async (ip) => (await isolate.fetch("/", { ip })).ok)).toBe(clients);
  });

  it.each(["198.51.100.7", "198.51.100.0/24", "ip=198.51.100.0/24"])("%s names the client", async (key) => {
    const isolate = (await deploy({ rules: { once: { ...ONCE, ipv4_prefix: 24 } } })).startIsolate();
    await isolate.limiter.block("once", key, "1h");
    expect((await isolate.fetch("/", { ip: "198.51.100.9" })).ok).toBe(false);
    expect((await isolate.fetch("/", { ip: "198.51.101.9" })).ok).toBe(true);
    await isolate.limiter.unban("once", "198.51.100.200");
    expect((await isolate.fetch("/", { ip: "198.51.100.9" })).ok).toBe(true);
  });

  it("is masked in labels", () => {
    expect(maskKey("ip=198.51.100.6/31&path=/a")).toBe("ip=198.51.100.*/31&path=/a");
  });
});
