/** What the local cluster reads of requests to its own API: who sent them, and what is to be broken or sent. */
import { describe, expect, test } from "vitest";
import { parseFault } from "../../../loadtest/cluster/fault.ts";
import { refusalOf } from "../../../loadtest/cluster/orders.ts";
import { addressOf, parseSend } from "../../../loadtest/cluster/send.ts";

const POPS = ["LHR", "TYO"];

describe("POST /api/fault", () => {
  test.each([
    [
      '{"kill":"owner","rule":"login","key":"ip=203.0.113.9"}',
      { kind: "kill", rule: "login", key: "ip=203.0.113.9" },
    ],
    ['{"cut":["LHR","owner"]}', { kind: "cut", link: ["LHR", "owner"] }],
    ['{"cut":["TYO","hub"]}', { kind: "cut", link: ["TYO", "hub"] }],
    ['{"delayMs":800,"link":["TYO","owner"]}', { kind: "delay", link: ["TYO", "owner"], delayMs: 800 }],
    ['{"next":"lost","link":["LHR","owner"]}', { kind: "next", next: "lost", link: ["LHR", "owner"] }],
    ['{"skewMs":-900,"pop":"TYO"}', { kind: "skew", pop: "TYO", skewMs: -900 }],
    ['{"heal":true}', { kind: "heal" }],
  ])("takes %s", (text, fault) => {
    expect(parseFault(text, POPS)).toEqual({ ok: true, fault });
  });

  test.each([
    ["", "the body is no JSON"],
    ["[]", "not an object"],
    ["null", "not an object"],
    ["{}", "no fault"],
    ['{"__proto__":{"heal":true}}', "no fault"],
    ['{"heal":true,"cut":["LHR","hub"]}', "more than one fault"],
    ['{"heal":true,"why":1}', 'unknown field "why"'],
    ['{"heal":false}', '"heal" is false; allowed: true'],
    ['{"kill":"POP"}', '"kill" is "POP"; allowed: "owner", "hub"'],
    ['{"kill":"hub"}', '"region" is nothing; allowed: "wnam", "enam"'],
    ['{"kill":"hub","region":"weur","rule":"x"}', '"rule" and "key" name an owner'],
    ['{"kill":"owner","region":"weur"}', '"region" names a hub; "kill" is "owner"'],
    ['{"kill":"owner","rule":""}', '"rule" is ""'],
    ['{"kill":"owner","rule":"login"}', '"key" is nothing'],
    ['{"cut":["LHR"]}', "POP one of LHR, TYO"],
    [
      '{"cut":["CDG","owner"]}',
      '"cut" names "CDG"; allowed: [POP, "owner"] or [POP, "hub"], POP one of LHR, TYO',
    ],
    ['{"cut":["LHR","moon"]}', '"cut" ends at "moon"'],
    ['{"delayMs":-1,"link":["LHR","hub"]}', '"delayMs" is -1; allowed: a number from 0 to 60000'],
    ['{"delayMs":1}', '"link" is nothing'],
    ['{"next":"late","link":["LHR","owner"]}', '"next" is "late"; allowed: "lost", "overloaded", "reset"'],
    ['{"next":"lost","link":["LHR","owner"],"only":"ask"}', '"only" is "ask"; allowed: "block"'],
    ['{"next":"lost","link":["LHR","hub"]}', '"link" ends at "hub"; calls go to owners'],
    ['{"skewMs":1e9,"pop":"LHR"}', '"skewMs" is 1000000000; allowed: a number from -60000 to 60000'],
    ['{"skewMs":1,"pop":"CDG"}', '"pop" is "CDG"; allowed: LHR, TYO'],
  ])("refuses %s, saying what was found and what is allowed", (text, problem) => {
    const parsed = parseFault(text, POPS);
    expect(parsed.ok ? "taken" : parsed.problem).toContain(problem);
  });
});

const ONE = {
  pop: "LHR",
  ip: "203.0.113.9",
  path: "/",
  method: "GET",
  count: 1,
  clients: 1,
  perSecond: undefined,
};

describe("POST /api/send", () => {
  test.each([
    ['{"pop":"LHR","ip":"203.0.113.9"}', ONE],
    [
      '{"pop":"TYO","ip":"2001:db8::1","path":"/a?b","method":"POST"}',
      { ...ONE, pop: "TYO", ip: "2001:db8::1", path: "/a?b", method: "POST" },
    ],
    ['{"pop":"LHR","ip":"203.0.113.9","count":100}', { ...ONE, count: 100 }],
    [
      '{"pop":"LHR","ip":"203.0.113.9","count":1000,"clients":256,"perSecond":500}',
      { ...ONE, count: 1000, clients: 256, perSecond: 500 },
    ],
  ])("takes %s", (text, send) => {
    expect(parseSend(text, POPS)).toEqual({ ok: true, send });
  });

  test.each([
    ["", "the body is no JSON"],
    ["[]", "not an object"],
    ["null", "not an object"],
    ["{}", '"pop" is nothing; allowed: LHR, TYO'],
    ['{"pop":"CDG"}', '"pop" is "CDG"; allowed: LHR, TYO'],
    ['{"pop":"LHR","ip":"1.2.3.4","why":1}', 'unknown field "why"'],
    ['{"pop":"LHR"}', '"ip" is nothing'],
    ['{"pop":"LHR","ip":"1.2.3"}', '"ip" is "1.2.3"'],
    ['{"pop":"LHR","ip":"1.2.3.4\\r\\nx: y"}', '"ip" is'],
    ['{"pop":"LHR","ip":"1.2.3.4","path":"x"}', '"path" is "x"; allowed: a path that begins with "/"'],
    ['{"pop":"LHR","ip":"1.2.3.4","path":"/a b"}', '"path" is "/a b"'],
    ['{"pop":"LHR","ip":"1.2.3.4","method":"get"}', '"method" is "get"; allowed: GET, HEAD'],
    ['{"pop":"LHR","ip":"1.2.3.4","count":0}', '"count" is 0; allowed: a whole number from 1 to 1000'],
    ['{"pop":"LHR","ip":"1.2.3.4","count":1.5}', '"count" is 1.5'],
    ['{"pop":"LHR","ip":"1.2.3.4","count":101}', '"count" is 101 without "perSecond"'],
    ['{"pop":"LHR","ip":"1.2.3.4","clients":"2"}', '"clients" is "2"'],
    ['{"pop":"LHR","ip":"::1","clients":2}', "allowed with several clients: an IPv4 address"],
    ['{"pop":"LHR","ip":"255.255.255.255","clients":2}', "with as many after it"],
    [
      '{"pop":"LHR","ip":"1.2.3.4","perSecond":0}',
      '"perSecond" is 0; allowed: a number above 0, at most 500',
    ],
    [
      '{"pop":"LHR","ip":"1.2.3.4","count":100,"perSecond":1}',
      "100 requests at 1 a second take 100 s; allowed: 30 s",
    ],
  ])("refuses %s, saying what was found and what is allowed", (text, problem) => {
    const parsed = parseSend(text, POPS);
    expect(parsed.ok ? "taken" : parsed.problem).toContain(problem);
  });

  test("clients have addresses one after the other", () => {
    expect([0, 1, 250].map((index) => addressOf("10.0.0.9", index))).toEqual([
      "10.0.0.9",
      "10.0.0.10",
      "10.0.1.3",
    ]);
  });
});

describe("orders", () => {
  const refusal = (headers: Record<string, string>, url = "http://127.0.0.1:8787/") =>
    refusalOf({ method: "GET", url, headers: new Headers(headers) });

  test.each(["127.0.0.1", "localhost", "LOCALHOST:1", "[::1]:8787", "127.0.0.1:65535"])(
    "are taken under the host %s, from programs and from the cluster's own page",
    (host) => {
      for (const headers of [
        {},
        { origin: `http://${host.toLowerCase()}` },
        { "sec-fetch-site": "same-origin" },
        { "sec-fetch-site": "none" },
      ])
        expect(refusal({ host, ...headers })).toBeUndefined();
    },
  );

  test.each(
    ["evil.example", "127.0.0.1.evil.example", "localhost.evil.example:8787", "127.0.0.2", "0.0.0.0"].concat([
      "evil.example@127.0.0.1",
      "[::2]",
      "x y",
    ]),
  )("are not taken under the host %j, and it is said which are allowed", (host) => {
    expect(refusal({ host })).toContain("allowed are 127.0.0.1, localhost and [::1], with any port");
  });

  test.each<readonly [string, Record<string, string>]>([
    ["another site", { origin: "https://evil.example" }],
    ["another port of this machine", { origin: "http://127.0.0.1:1" }],
    ["another name of this machine", { origin: "http://localhost:8787" }],
    ["a page without an origin", { origin: "null" }],
    ["another site that sends no Origin", { "sec-fetch-site": "cross-site" }],
    ["another port that sends no Origin", { "sec-fetch-site": "same-site", "sec-fetch-mode": "no-cors" }],
    ["a frame", { "sec-fetch-site": "cross-site", "sec-fetch-mode": "navigate", "sec-fetch-dest": "iframe" }],
  ])("are not taken from %s, and it is said from whom they are", (_who, headers) => {
    const said = "allowed are the cluster's own page, http://127.0.0.1:8787, and programs";
    expect(refusal({ host: "127.0.0.1:8787", ...headers })).toContain(said);
  });

  test("a link on another page opens the page, and no more than that", () => {
    const link = {
      "sec-fetch-site": "cross-site",
      "sec-fetch-mode": "navigate",
      "sec-fetch-dest": "document",
    };
    expect(refusal(link)).toBeUndefined();
    expect(refusal(link, "http://127.0.0.1:8787/cluster.json")).toContain("another page sent it");
  });
});
