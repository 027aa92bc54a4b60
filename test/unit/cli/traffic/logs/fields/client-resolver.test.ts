/** The client of a logged request is the same in every format, and is the one that a Worker would count. */
import { expect, test } from "vitest";
import { parseTrustedProxies } from "../../../../../../shared/request/proxies.ts";
import { readText } from "../read-text.ts";

const REQUEST = '- - [12/Jan/2026:07:27:00 +0000] "GET / HTTP/1.1" 200 1 "-" "curl/8"';
const TIME = "2026-01-12T07:27:00Z";
const combined = (connection: string, list: string): string => `${connection} ${REQUEST} "${list}"\n`;
const FORMATS: readonly (typeof combined)[] = [
  combined,
  (connection, list) => `${list}, ${connection} ${REQUEST}`,
  (remote_addr, xff) => JSON.stringify({ time: TIME, request: "GET / HTTP/1.1", remote_addr, xff }),
  (connection, list) => `time,method,path,ip,x-forwarded-for\n${TIME},GET,/,${connection},"${list}"`,
  (connection, list) =>
    `[${TIME}] "GET / HTTP/1.1" 200 - 0 5 5 4 "${list}, ${connection}" "curl" "id" "a.example" "-"`,
];

const read = (log: string, trusted?: string) =>
  readText(log, { proxies: parseTrustedProxies(trusted).proxies });

test.each([
  ["behind Cloudflare", "162.158.90.10", "192.0.2.66, 203.0.113.9", undefined],
  ["behind Cloudflare and a load balancer", "10.0.0.8", "192.0.2.66, 203.0.113.9, 162.158.90.10", undefined],
  ["behind a trusted proxy", "198.51.100.7", "192.0.2.66, 203.0.113.9", "198.51.100.0/24"],
  ["behind all three", "10.0.0.8", "192.0.2.66, 203.0.113.9, 198.51.100.7, 162.158.90.10", "198.51.100.7"],
  ["that poses as a trusted proxy", "162.158.90.10", "192.0.2.66, 198.51.100.7, 203.0.113.9", "198.51.100.7"],
])("a client %s cannot forge its IP address with X-Forwarded-For", async (_, connection, list, trusted) => {
  for (const format of FORMATS) {
    const log = format(connection, list);
    const { entries, file } = await read(log, trusted);
    expect([entries.map(({ client }) => client), file.warnings], log).toEqual([["203.0.113.9"], []]);
  }
});

test("CF-Connecting-IP is the client, unless it is a trusted proxy that forwards another IP address", async () => {
  const headers = { "cf-connecting-ip": "198.51.100.7", "x-forwarded-for": "192.0.2.66, 198.51.100.7" };
  const request = { method: "GET", uri: "/", headers: { ...headers, "x-real-ip": "203.0.113.9" } };
  const resolveClient = async (trusted?: string) =>
    (await read(JSON.stringify({ time: TIME, request }), trusted)).entries[0]?.client;
  expect(await resolveClient()).toBe("198.51.100.7");
  expect(await resolveClient("198.51.100.7")).toBe("192.0.2.66");
  expect(await resolveClient("198.51.100.7, client:x-real-ip")).toBe("203.0.113.9");
});

test("an IP address that forwards many clients is reported as a proxy, unless it is trusted", async () => {
  const lines = Array.from({ length: 12 }, (_, at) =>
    combined("162.158.90.10", `192.0.2.${at}, 198.51.100.7`),
  );
  expect((await read(lines.join(""))).file.warnings).toEqual([
    expect.stringMatching(/from 198\.51\.100\.7, .* a proxy .*TRUSTED_PROXIES/),
  ]);
  expect((await read(lines.join(""), "198.51.100.7")).file.warnings).toEqual([]);
});

test("a log keeps its order beyond the lines that are buffered to detect a proxy", async () => {
  const clients = Array.from({ length: 21_000 }, (_, at) => `198.18.${at >> 8}.${at & 255}`);
  const { entries } = await read(clients.map((client) => combined("198.51.100.7", client)).join(""));
  expect(entries.map(({ client }) => client).join()).toBe(clients.join());
});
