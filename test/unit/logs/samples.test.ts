/** One log of each kind: every sample holds the same three requests. */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { gzipSync } from "node:zlib";
import { describe, expect, test } from "vitest";
import type { LogEntry } from "../../../cli/logs/entry.ts";
import { readText } from "./read-text.ts";

const FOLDER = new URL("samples", import.meta.url).pathname;
const FILES = readdirSync(FOLDER);
const sample = (name: string) => readFileSync(join(FOLDER, name));

const START = Date.parse("2026-03-02T10:15:30Z");
const REQUESTS = [
  { second: 0, client: "192.0.2.44", request: { method: "GET", target: "/" } },
  { second: 1, client: "2001:db8:7::1", request: { method: "POST", target: "/cart?add=3" } },
  { second: 2, client: "192.0.2.44", request: { method: "GET", target: "/caf%C3%A9" } },
];
const requestsOf = (entries: readonly LogEntry[]) =>
  entries.map(({ at, client, request }) => ({ second: Math.floor((at - START) / 1_000), client, request }));

/** What a kind says beyond that. `fine`: it has fractions of a second, 120 ms in each sample. */
const KINDS: Readonly<Record<string, { kind: RegExp; has?: string; fine?: boolean }>> = {
  "aws-alb.log": { kind: /AWS load balancer/, has: "host userAgent status", fine: true },
  "aws-waf-joined.txt": { kind: /AWS WAF/, has: "host userAgent country", fine: true },
  "aws-waf.ndjson": { kind: /AWS WAF/, has: "host userAgent country", fine: true },
  "caddy-console.log": { kind: /Caddy/, has: "host status", fine: true },
  "caddy.ndjson": { kind: /Caddy/, has: "host userAgent status", fine: true },
  "cloudfront.log": { kind: /CloudFront/, has: "host userAgent status pop" },
  "combined-behind-proxy.log": { kind: /combined/, has: "userAgent status" },
  "combined-forwarded-first.log": { kind: /combined/, has: "userAgent status" },
  "combined-vhost.log": { kind: /combined/, has: "host userAgent status" },
  "combined.log": { kind: /combined/, has: "userAgent status" },
  "common.log": { kind: /common/, has: "status" },
  "compose.log": { kind: /combined/, has: "userAgent status" },
  "docker.log": { kind: /combined/, has: "userAgent status" },
  "elastic.ndjson": { kind: /Elastic/, has: "userAgent status" },
  "envoy.log": { kind: /Envoy/, has: "host userAgent status", fine: true },
  "envoy.ndjson": { kind: /Envoy/, has: "host userAgent status", fine: true },
  "fastly.log": { kind: /Fastly/, has: "status pop" },
  "google-cloud.ndjson": { kind: /Google/, has: "host userAgent status", fine: true },
  "haproxy.log": { kind: /HAProxy/, has: "status", fine: true },
  "iis.log": { kind: /IIS/, has: "userAgent status" },
  "ingress-nginx.log": { kind: /nginx/, has: "userAgent status" },
  "istio.log": { kind: /Envoy/, has: "host userAgent status", fine: true },
  "kubernetes.log": { kind: /combined/, has: "userAgent status" },
  "logpush-firewall.ndjson": { kind: /firewall/, has: "host country pop" },
  "logpush-nanoseconds.ndjson": { kind: /Logpush/, has: "host userAgent status country pop", fine: true },
  "logpush-nested.txt": { kind: /JSON/, has: "host userAgent status country pop" },
  "logpush-seconds-end-only.ndjson": { kind: /Logpush/ },
  "logpush.csv": { kind: /CSV/, has: "userAgent", fine: true },
  "logpush.ndjson": { kind: /Logpush/, has: "host userAgent status country pop" },
  "logstash.ndjson": { kind: /Logstash/, has: "userAgent status" },
  "nginx-escapes.ndjson": { kind: /JSON/, has: "userAgent status" },
  "pino-http.ndjson": { kind: /pino/, has: "host userAgent status", fine: true },
  "spreadsheet-cell.csv": { kind: /combined/, has: "userAgent status" },
  "syslog-rfc5424.log": { kind: /combined/, has: "userAgent status" },
  "syslog.log": { kind: /combined/, has: "userAgent status" },
  "traefik.ndjson": { kind: /Traefik/, has: "host userAgent status", fine: true },
  "vercel.ndjson": { kind: /Vercel/, has: "host userAgent status pop", fine: true },
  "workers-logs.txt": { kind: /Workers Logs/, has: "host status country", fine: true },
  "wrangler-tail.txt": { kind: /wrangler tail/, has: "host userAgent status country pop", fine: true },
};
const FACTS: Readonly<Record<string, unknown>> = {
  host: "www.example.org",
  userAgent: expect.stringMatching(/^Mozilla\/5\.0 \(X11; Linux x86_64\) Firefox\/148\.0/),
  status: 201,
  country: "GB",
  pop: "LHR",
};

test("every sample is tested", () => {
  expect(Object.keys(KINDS).sort()).toEqual([...FILES].sort());
});

describe.each(Object.entries(KINDS))("%s", (name, { kind, has = "", fine = false }) => {
  test("is recognised and read", async () => {
    const { entries, file } = await readText(sample(name));
    expect(requestsOf(entries)).toEqual(REQUESTS);
    expect(file.kind).toMatch(kind);
    expect(entries[1]?.wholeSecond).toBe(!fine);
    expect((entries[1]?.at ?? 0) % 1_000).toBe(fine ? 120 : 0);
    const {
      at: _at,
      wholeSecond: _whole,
      client: _client,
      request: _request,
      headers: _headers,
      ...facts
    } = entries[1] as LogEntry;
    expect(facts).toEqual(
      Object.fromEntries(has.split(" ").flatMap((fact) => (fact ? [[fact, FACTS[fact]]] : []))),
    );
    // Workers Logs have records that repeat a request.
    expect(file.leftOut).toBe(name === "workers-logs.txt" ? 3 : 0);
    const isBehindProxy = ["combined-behind-proxy.log", "envoy.ndjson", "nginx-escapes.ndjson"].includes(
      name,
    );
    expect(file.warnings).toEqual(isBehindProxy ? [expect.stringContaining("behind a proxy")] : []);
  });

  test("says the same when it was saved again by an editor, by Windows or by a packer", async () => {
    const bytes = sample(name);
    const text = bytes.toString();
    const utf16 = Buffer.from(text, "utf16le");
    const saved: Readonly<Record<string, string | Buffer>> = {
      "line ends of Windows": text.replaceAll("\n", "\r\n"),
      "line ends of old Macs": text.replaceAll("\n", "\r"),
      "a byte-order mark": `\ufeff${text}`,
      "UTF-16": Buffer.from(`\ufeff${text}`, "utf16le"),
      "UTF-16 without a mark": utf16,
      "UTF-16, big end first": Buffer.from(`\ufeff${text}`, "utf16le").swap16(),
      "UTF-16, big end first, without a mark": Buffer.from(text, "utf16le").swap16(),
      "no line end at its end": text.trimEnd(),
      "line ends too many": `\n\n${text}\n\n`,
      "packed twice": gzipSync(gzipSync(bytes)),
    };
    for (const [how, content] of Object.entries(saved)) {
      const { entries, file } = await readText(content);
      expect(requestsOf(entries), how).toEqual(REQUESTS);
      expect(file.leftOut, how).toBe(name === "workers-logs.txt" ? 3 : 0);
    }
  });
});
