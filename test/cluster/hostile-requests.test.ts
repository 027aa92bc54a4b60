/**
 * Hostile requests, sent as raw bytes. There is one request of each kind, and a check that the stored keys stay
 * short. The unit tests cover the spellings of IP addresses, paths, cookies, costs and plans.
 */
import { expect, it } from "vitest";
import { LABEL_MAX } from "../../shared/keys/display.ts";
import { ownCluster } from "./clusters.ts";
import { type RawRequest, sendRaw } from "./raw-request.ts";

/** Each rule allows one request per client, so a second counter shows immediately. */
const createRule = (path: string, fields: object = {}) => ({
  match: { path },
  limit: 1,
  threshold: 1,
  lease: 0,
  grace: 0,
  window: "30d",
  algorithm: "fixed-window",
  deadline: "10s",
  owners: 16,
  ...fields,
});
const cluster = await ownCluster({
  rules: {
    one: createRule("/one"),
    header: createRule("/header", { key: ["header:x-key"] }),
    auth: createRule("/auth", { key: ["header:authorization"] }),
    cookie: createRule("/cookie", { key: ["cookie:sid"] }),
    query: createRule("/query", { key: ["query:k"] }),
    path: createRule("/path/**", { key: ["ip", "path"] }),
    host: createRule("/host", { key: ["ip", "host"] }),
    combo: createRule("/combo", { key: ["header:a", "header:b"] }),
    proto: createRule("/proto", { key: ["header:__proto__", "cookie:__proto__", "query:__proto__"] }),
    hosts: createRule("/hosts", { match: { path: "/hosts", hosts: ["example.com"] } }),
    strict: createRule("/strict", { key: ["header:x-key"], missing: "deny" }),
    teapot: createRule("/teapot", {
      action: { kind: "deny", status: 418, body: "no", content_type: "text/plain" },
    }),
    shadow: createRule("/shadow", { mode: "shadow" }),
    tag: createRule("/tag", { action: { kind: "tag" } }),
  },
  pops: ["LHR"],
  distance: 0,
});

/** Creates a request. `id` is unique to the test, and so is the default IP address. */
type CreateRequest = (id: string) => RawRequest;
const to =
  (target: string, ...headers: (readonly [name: string, value: string])[]): CreateRequest =>
  (id) => ({
    target: target.replace("ID", id),
    headers: headers.map(([name, text]) => [name, text.replace("ID", id)]),
  });
const from =
  (address: string): CreateRequest =>
  (id) => ({ target: "/one", ip: address.replace("ID", id) });
const withHost =
  (host: string, target = "/host"): CreateRequest =>
  (id) => ({ target, host: host.replace("ID", id) });
const KB100 = "x".repeat(100_000);

let tests = 0;
/**
 * Sends the requests sequentially. The result omits whether the owner or the POP rejected one, because that depends
 * on timing.
 */
async function sendAll(...creators: readonly CreateRequest[]): Promise<readonly string[]> {
  tests += 1;
  const results: string[] = [];
  for (const create of creators) {
    const request = { ip: `100.64.1.${tests}`, ...create((0x1000 + tests).toString(16)) };
    results.push((await sendRaw(cluster, "LHR", request)).replace(/^(4\d\d) (owner|blocked)/, "$1"));
  }
  return results;
}

it.each<[what: string, rule: string, plain: CreateRequest, spelling: CreateRequest]>([
  ["an IPv6 address", "one", from("2001:db8:ID::1"), from("2001:0DB8:ID:0:ffff::1.2.3.4%25")],
  ["an absolute request target", "one", to("/one"), to("https://evil.example:99/one")],
  ["a target with escapes and dot segments", "one", to("/one"), to("/x\\..//%6fNE%2f;a=b?c#d")],
  ["a target above the root", "one", to("/one"), to("/../..;/x/..%2fone/")],
  ["a target with control characters", "one", to("/one"), to("/one%0d%0a%00")],
  [
    "a target with 10,000 slashes",
    "one",
    to("/one"),
    to(`/x${"%2f..%2f".repeat(5_000)}${"/".repeat(10_000)}one`),
  ],
  [
    "a target with 60 KB of parameters",
    "one",
    to("/one"),
    to(`/one${";".repeat(30_000)}?${"&".repeat(30_000)}`),
  ],
  [
    "another method, in HTTP/1.0",
    "one",
    to("/one"),
    () => ({ target: "/one", method: "TRACE", version: "HTTP/1.0" }),
  ],
  [
    "a header in another case, next to one named __proto__",
    "header",
    to("/header", ["x-key", "ID"]),
    to("/header", ["__proto__", "1"], ["X-KEY", " ID\t"]),
  ],
  [
    "a header of 100 KB",
    "header",
    to("/header", ["x-key", `ID${KB100}`]),
    to("/header", ["x-key", `ID${KB100}`]),
  ],
  [
    "credentials in two lines",
    "auth",
    to("/auth", ["Authorization", "Bearer ID"]),
    to("/auth", ["Authorization", "bearer\tID"], ["Authorization", "BEARER  ID"]),
  ],
  [
    "a cookie in a second Cookie header",
    "cookie",
    to("/cookie", ["Cookie", "sid=ID"]),
    to("/cookie", ["Cookie", "a=1; ".repeat(10_000)], ["Cookie", '; =;sid="ID"']),
  ],
  [
    "a parameter after 5,000 others",
    "query",
    to("/query?k=ID"),
    to(`/query?${"a=1&".repeat(5_000)}%6B=ID#k=2`),
  ],
  ["a path with a dot segment after an escaped slash", "path", to("/path/ID"), to("/path/x%2f..%2fID")],
  [
    "a host with a user, a port and a dot",
    "host",
    withHost("ID.com"),
    withHost("user:password@ID.COM.:8080"),
  ],
  [
    "key parts in another order",
    "combo",
    to("/combo", ["a", "ID"], ["b", "x"]),
    to("/combo", ["B", "x"], ["A", "ID"]),
  ],
])("another spelling counts as the same client: %s", async (_what, rule, plain, spelling) => {
  expect(await sendAll(plain, spelling)).toEqual([`200 owner ${rule}`, `429 ${rule}`]);
});

it.each<[what: string, rule: string, one: CreateRequest, other: CreateRequest]>([
  ["an IPv4 address and its 6to4 form", "one", from("100.64.0.9"), from("2002:6440:9::1")],
  ["Latin-1 and UTF-8", "header", to("/header", ["x-key", "ID\xe9"]), to("/header", ["x-key", "ID\xc3\xa9"])],
  [
    "a header value and its percent-encoding",
    "header",
    to("/header", ["x-key", "ID&"]),
    to("/header", ["x-key", "ID%26"]),
  ],
  [
    "100 KB that differ in the last character",
    "cookie",
    to("/cookie", ["Cookie", `sid=ID${KB100}a`]),
    to("/cookie", ["Cookie", `sid=ID${KB100}b`]),
  ],
  ["an overlong slash and a slash", "query", to("/query?k=ID%c0%af"), to("/query?k=ID%2f")],
  ["a path with a NUL in it and one without", "path", to("/path/IDa"), to("/path/ID%00a")],
  [
    "key parts that are equal when concatenated",
    "combo",
    to("/combo", ["a", "ID"], ["b", "x&header:b=y"]),
    to("/combo", ["a", "ID&header:b=x"], ["b", "y"]),
  ],
  [
    "values under the name __proto__",
    "proto",
    to("/proto?__proto__=ID", ["__proto__", "1"], ["Cookie", "constructor=1; __proto__=1"]),
    to("/proto?__proto__=ID", ["__proto__", "1"], ["Cookie", "constructor=1; __proto__=2"]),
  ],
])("similar keys count as two clients: %s", async (_what, rule, one, other) => {
  const [allowed, denied] = [`200 owner ${rule}`, `429 ${rule}`];
  expect(await sendAll(one, other, one, other)).toEqual([allowed, allowed, denied, denied]);
});

it.each<[what: string, expected: string, request: CreateRequest]>([
  [
    "3,000 headers",
    "200 unlimited -",
    to("/", ...Array.from({ length: 3_000 }, (_, n) => [`x-${n}`, "1"] as const)),
  ],
  [
    "a header of 120 KB with a name of 60 KB",
    "200 unlimited -",
    to("/", ["n".repeat(60_000), "v".repeat(60_000)]),
  ],
  ["invalid UTF-8 and control characters", "200 unlimited -", to("/", ["x-bytes", "\xff\xfe\x80\x01\x1b"])],
  ["a forged loop marker", "200 unlimited -", to("/", ["x-onecount-loop", "0".repeat(64)])],
  ["a path of 30,000 segments with invalid UTF-8", "200 unlimited -", to(`${"/a".repeat(30_000)}%ff%c0%af`)],
  ["a path that almost matches a rule", "200 unlimited -", to("/%256fne.php")],
  ["a host that almost matches a rule", "200 unlimited -", withHost("example.com.evil.test", "/hosts")],
  [
    "a rule's host in Host, and another host in the target",
    "200 owner hosts",
    withHost("EXAMPLE.com.:81", "http://other.test/hosts"),
  ],
  ["a required header that is blank", "403 strict", to("/strict", ["x-key", " \t "])],
  ["an API key with an invented second value", "403 header", to("/header", ["x-key", "ID"], ["x-key", "a"])],
  [
    "an API token of 60 KB",
    "404 - -",
    to("/_onecount/v1/rules", ["Authorization", `Bearer ${"x".repeat(60_000)}`]),
  ],
  ["an API token in Latin-1", "404 - -", to("/_onecount/v1/rules", ["Authorization", "Bearer loc\xe4l"])],
  ["a path that almost matches the API's prefix", "200 unlimited -", to("/%5fonecount/v1/rules")],
  ["no host", "400 - -", () => ({ host: null })],
])("an unusual request (%s) gets %s", async (_what, expected, request) => {
  expect(await sendAll(request)).toEqual([expected]);
});

it("all invalid IP addresses count as one client, whatever their length", async () => {
  for (const ip of ["100.64.0.1, 10.0.0.1", "[2001:db8::1]:443", ":".repeat(100_000), "1' OR '1'='1"]) {
    expect((await sendAll(from("none"), from("none"), from(ip))).at(-1)).toBe("429 one");
  }
});

it("a request over the limit gets the rule's action: a custom status, shadow mode or a tag", async () => {
  const sendThrice = (target: string) => sendAll(to(target), to(target), to(target));
  expect(await sendThrice("/teapot")).toEqual(["200 owner teapot", "418 teapot", "418 teapot"]);
  for (const rule of ["shadow", "tag"]) {
    expect((await sendThrice(`/${rule}`)).at(-1)).toBe(`200 blocked ${rule}`);
  }
});

it("after these requests, no POP or owner stores a key above the maximum length", async () => {
  const { pops, owners } = await cluster.state();
  const keyLengths = [...pops.flatMap(({ keys }) => keys), ...owners].map(({ key }) => key.length);
  expect(keyLengths.length).toBeGreaterThan(40);
  expect(Math.max(...keyLengths)).toBe(LABEL_MAX);
});
