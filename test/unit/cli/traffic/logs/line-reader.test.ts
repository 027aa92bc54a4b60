import { describe, expect, test } from "vitest";
import type { LogEntry } from "../../../../../cli/traffic/logs/entry.ts";
import { parseRequestLine, toSendableRequest } from "../../../../../cli/traffic/logs/fields/request-line.ts";
import { LineReader } from "../../../../../cli/traffic/logs/line-reader.ts";
import { drawBelow, seededRandom } from "../../../../../simulation/tools/random.ts";

const COMMON = '203.0.113.9 - - [17/Dec/2025:09:03:01 +0000] "GET /a?b=c HTTP/1.1" 200 12';
const COMBINED = `${COMMON} "-" "curl/8"`;
const AT = Date.parse("2025-12-17T09:03:01Z");

const parseLine = (line: string) => new LineReader().read(line);

function parseEntry(line: string): LogEntry {
  const parsed = parseLine(line);
  if (typeof parsed !== "object" || Array.isArray(parsed)) {
    throw new Error(String(parsed));
  }
  const { at, wholeSecond, client, request } = parsed as LogEntry;
  return { at, wholeSecond, client, request };
}
const request = (line: string) =>
  parseEntry(`203.0.113.9 - - [17/Dec/2025:09:03:01 +0000] "${line}" 200 1`).request;
const getProblem = (parsed: unknown) => (typeof parsed === "string" ? parsed : undefined);

describe("a line in common or combined format", () => {
  test("yields the client, the time, the method and the target", () => {
    for (const line of [COMMON, COMBINED]) {
      expect(parseEntry(line)).toEqual({
        at: AT,
        wholeSecond: true,
        client: "203.0.113.9",
        request: { method: "GET", target: "/a?b=c" },
      });
    }
  });

  // A quadratic parser would take half a minute, and time out.
  test("is parsed in linear time, even with long runs of spaces", () => {
    const spaces = " ".repeat(60_000);
    for (const line of [`GET /a${spaces}`, `GET /a${spaces}b`, `GET${spaces}`, `GET /${spaces}HTTP/1.1x`]) {
      for (let times = 0; times < 3; times += 1) {
        parseRequestLine(line);
      }
    }
    expect(parseRequestLine(`GET /a${spaces}HTTP/1.1`)).toEqual({ method: "GET", target: "/a" });
  }, 10_000);

  test("has the same method and target as a naive regular expression finds", () => {
    const naive = /^(\S+) +(\S.*?)(?: +HTTP\/\d(?:\.\d)?)?$/;
    const parts = ["GET", "/a", " ", "  ", "HTTP/1.1", "HTTP/2", "HTTP/1.", "\t", "\n"];
    const random = seededRandom(1);
    for (let times = 0; times < 5_000; times += 1) {
      const length = drawBelow(random, 7);
      const line = Array.from({ length }, () => parts[drawBelow(random, parts.length)]).join("");
      const [, method = "", target = ""] = naive.exec(line) ?? [];
      expect(parseRequestLine(line), JSON.stringify(line)).toEqual(toSendableRequest(method, target));
    }
  });

  test("may have any time zone, an IPv6 client, a port and a user name with a space", () => {
    expect(parseEntry(COMMON.replace("+0000", "-0830")).at).toBe(AT + 8.5 * 3_600_000);
    expect(parseEntry(COMMON.replace("203.0.113.9", "2001:db8::1")).client).toBe("2001:db8::1");
    expect(parseEntry(COMMON.replace("203.0.113.9", "[2001:db8::1]:443")).client).toBe("2001:db8::1");
    expect(parseEntry(COMMON.replace("203.0.113.9", "203.0.113.9:51554")).client).toBe("203.0.113.9");
    expect(parseEntry(COMMON.replace("- -", "- John Smith")).client).toBe("203.0.113.9");
  });

  test("is not parsed if its user name contains a bracket, which could forge a time", () => {
    // Servers write a quote within a field as \\x22, and leave brackets as they are.
    const forged = COMMON.replace("- -", String.raw`- x [01/Jan/2020:00:00:00 +0000] \x22GET / HTTP/1.1\x22`);
    expect(getProblem(parseLine(forged))).toMatch(/not a known log format/);
    expect(getProblem(parseLine(COMMON.replace("- -", "- ';echo '[S]';")))).toMatch(/not a known log format/);
  });

  test("is skipped with the reason if it is invalid", () => {
    expect(getProblem(parseLine("hello"))).toMatch(/not a known log format/);
    expect(getProblem(parseLine(COMMON.replace("17/Dec", "31/Feb")))).toMatch(/time/);
    expect(getProblem(parseLine(COMMON.replace("203.0.113.9", "host.example")))).toMatch(/address/);
  });
});

describe("a request line", () => {
  test("keeps its method and path, and escapes only what HTTP cannot carry", () => {
    expect(request("POST //x/../y%2e HTTP/2.0")).toEqual({ method: "POST", target: "//x/../y%2e" });
    expect(request("GET /old")).toEqual({ method: "GET", target: "/old" });
    expect(request("GET /a b#c\\xC3\\xA9\\x22\\\\d HTTP/1.1")).toEqual({
      method: "GET",
      target: '/a%20b%23c%C3%A9"\\d',
    });
    expect(request("GET http://proxied.example/p?q HTTP/1.1")).toEqual({ method: "GET", target: "/p?q" });
    expect(request("GET http://proxied.example HTTP/1.1")).toEqual({ method: "GET", target: "/" });
  });

  test("that is not HTTP is replayed as GET / and marked as malformed", () => {
    for (const line of ["", "-", "\\x16\\x03\\x01\\x00", "SSH-2.0-Go", "t3 12.1.2", "GET x.cgi HTTP/1.0"]) {
      expect(request(line)).toEqual({ method: "GET", target: "/", changed: "malformed" });
    }
  });

  test("that cannot be sent to a POP is replaced by one that can, and marked as unsendable", () => {
    expect(request("CONNECT example.com:443 HTTP/1.1").changed).toBe("unsendable");
    expect(request("OPTIONS * HTTP/1.1")).toEqual({ method: "OPTIONS", target: "/", changed: "unsendable" });
    expect(request("SSTP_DUPLEX_POST /sra/ HTTP/1.1")).toEqual({
      method: "GET",
      target: "/sra/",
      changed: "unsendable",
    });
  });
});

describe("a line of JSON", () => {
  const base = { time: "2025-12-17T09:03:01Z", remote_addr: "203.0.113.9", method: "GET", path: "/a?b=c" };
  const json = (fields: object) => JSON.stringify(fields);

  test("is read with the field names of nginx, Caddy, Logpush and Logstash", () => {
    const same = parseEntry(COMMON);
    const { at: _at, wholeSecond: _whole, ...rest } = same;
    expect(parseEntry(json(base))).toEqual(same);
    const nginx = {
      time_local: "17/Dec/2025:09:03:01 +0000",
      remote_addr: "203.0.113.9",
      request: "GET /a?b=c HTTP/1.1",
    };
    expect(parseEntry(json(nginx))).toEqual(same);
    const caddy = {
      ts: AT / 1000 + 0.25,
      request: { remote_ip: "203.0.113.9", method: "GET", uri: "/a?b=c" },
    };
    expect(parseEntry(json(caddy))).toEqual({ at: AT + 250, wholeSecond: false, ...rest });
    const logpush = {
      EdgeStartTimestamp: AT * 1e6,
      ClientIP: "203.0.113.9",
      ClientRequestMethod: "GET",
      ClientRequestURI: "/a?b=c",
    };
    expect(parseEntry(json(logpush))).toEqual({ at: AT, wholeSecond: false, ...rest });
    const logstash = {
      "@timestamp": "2025-12-17T09:03:01.000Z",
      clientip: "203.0.113.9",
      verb: "GET",
      url: "/a?b=c",
    };
    expect(parseEntry(json(logstash))).toEqual({ at: AT, wholeSecond: false, ...rest });
  });

  test("prefers its top-level fields to those of a nested object", () => {
    const request = { remote_addr: "198.51.100.7", method: "POST", path: "/other" };
    expect(parseEntry(json({ ...base, request }))).toEqual(parseEntry(json(base)));
  });

  test("is skipped with the reason if a field is missing or invalid", () => {
    expect(getProblem(parseLine("{"))).toBe("invalid JSON");
    expect(getProblem(parseLine(json({ ...base, time: undefined })))).toMatch(/no time/);
    expect(getProblem(parseLine(json({ ...base, time: "soon" })))).toMatch(/invalid timestamp/);
    expect(getProblem(parseLine(json({ ...base, remote_addr: undefined })))).toMatch(/no client/);
    expect(getProblem(parseLine(json({ ...base, path: undefined })))).toMatch(/no path/);
  });
});
