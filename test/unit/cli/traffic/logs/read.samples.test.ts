/** A sample log of each format. Every sample contains the same three requests. */

import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { gzipSync } from "node:zlib";
import { describe, expect, test } from "vitest";
import type { LogEntry } from "../../../../../cli/traffic/logs/entry.ts";
import { readText } from "./read-text.ts";

const FOLDER = fileURLToPath(new URL("samples", import.meta.url));
const FILES = readdirSync(FOLDER);
const readSample = (name: string) => readFileSync(join(FOLDER, name));

const START = Date.parse("2026-03-02T10:15:30Z");
const REQUESTS = [
  { second: 0, client: "192.0.2.44", request: { method: "GET", target: "/" } },
  { second: 1, client: "2001:db8:7::1", request: { method: "POST", target: "/cart?add=3" } },
  { second: 2, client: "192.0.2.44", request: { method: "GET", target: "/caf%C3%A9" } },
];
const listRequests = (entries: readonly LogEntry[]) =>
  entries.map(({ at, client, request }) => ({ second: Math.floor((at - START) / 1_000), client, request }));

/**
 * The optional fields of each format. `hasMilliseconds` means that its times have fractions, which are 120 ms in each
 * sample.
 */
const FORMATS: Readonly<Record<string, { kind: RegExp; has?: string; hasMilliseconds?: boolean }>> = {
  "aws-alb.log": { kind: /AWS load balancer/, has: "host userAgent status", hasMilliseconds: true },
  "aws-waf-joined.txt": { kind: /AWS WAF/, has: "host userAgent country", hasMilliseconds: true },
  "aws-waf.ndjson": { kind: /AWS WAF/, has: "host userAgent country", hasMilliseconds: true },
  "caddy-console.log": { kind: /Caddy/, has: "host status", hasMilliseconds: true },
  "caddy.ndjson": { kind: /Caddy/, has: "host userAgent status", hasMilliseconds: true },
  "cloudfront.log": { kind: /CloudFront/, has: "host userAgent status pop" },
  "combined-behind-proxy.log": { kind: /combined/, has: "userAgent status" },
  "combined-forwarded-first.log": { kind: /combined/, has: "userAgent status" },
  "combined-vhost.log": { kind: /combined/, has: "host userAgent status" },
  "combined.log": { kind: /combined/, has: "userAgent status" },
  "common.log": { kind: /common/, has: "status" },
  "compose.log": { kind: /combined/, has: "userAgent status" },
  "docker.log": { kind: /combined/, has: "userAgent status" },
  "elastic.ndjson": { kind: /Elastic/, has: "userAgent status" },
  "envoy.log": { kind: /Envoy/, has: "host userAgent status", hasMilliseconds: true },
  "envoy.ndjson": { kind: /Envoy/, has: "host userAgent status", hasMilliseconds: true },
  "fastly.log": { kind: /Fastly/, has: "status pop" },
  "google-cloud.ndjson": { kind: /Google/, has: "host userAgent status", hasMilliseconds: true },
  "haproxy.log": { kind: /HAProxy/, has: "status", hasMilliseconds: true },
  "iis.log": { kind: /IIS/, has: "userAgent status" },
  "ingress-nginx.log": { kind: /nginx/, has: "userAgent status" },
  "istio.log": { kind: /Envoy/, has: "host userAgent status", hasMilliseconds: true },
  "kubernetes.log": { kind: /combined/, has: "userAgent status" },
  "logpush-firewall.ndjson": { kind: /firewall/, has: "host country pop" },
  "logpush-nanoseconds.ndjson": {
    kind: /Logpush/,
    has: "host userAgent status country pop",
    hasMilliseconds: true,
  },
  "logpush-nested.txt": { kind: /JSON/, has: "host userAgent status country pop" },
  "logpush-seconds-end-only.ndjson": { kind: /Logpush/ },
  "logpush.csv": { kind: /CSV/, has: "userAgent", hasMilliseconds: true },
  "logpush.ndjson": { kind: /Logpush/, has: "host userAgent status country pop" },
  "logstash.ndjson": { kind: /Logstash/, has: "userAgent status" },
  "nginx-escapes.ndjson": { kind: /JSON/, has: "userAgent status" },
  "pino-http.ndjson": { kind: /pino/, has: "host userAgent status", hasMilliseconds: true },
  "spreadsheet-cell.csv": { kind: /combined/, has: "userAgent status" },
  "syslog-rfc5424.log": { kind: /combined/, has: "userAgent status" },
  "syslog.log": { kind: /combined/, has: "userAgent status" },
  "traefik.ndjson": { kind: /Traefik/, has: "host userAgent status", hasMilliseconds: true },
  "vercel.ndjson": { kind: /Vercel/, has: "host userAgent status pop", hasMilliseconds: true },
  "workers-logs.txt": { kind: /Workers Logs/, has: "host status country", hasMilliseconds: true },
  "wrangler-tail.txt": {
    kind: /wrangler tail/,
    has: "host userAgent status country pop",
    hasMilliseconds: true,
  },
};
const OPTIONAL_FIELDS: Readonly<Record<string, unknown>> = {
  host: "www.example.org",
  userAgent: expect.stringMatching(/^Mozilla\/5\.0 \(X11; Linux x86_64\) Firefox\/148\.0/),
  status: 201,
  country: "GB",
  pop: "LHR",
};

test("every sample is tested", () => {
  expect(Object.keys(FORMATS).sort()).toEqual([...FILES].sort());
});

describe.each(Object.entries(FORMATS))("%s", (name, { kind, has = "", hasMilliseconds = false }) => {
  test("is detected and parsed", async () => {
    const { entries, file } = await readText(readSample(name));
    expect(listRequests(entries)).toEqual(REQUESTS);
    expect(file.kind).toMatch(kind);
    expect(entries[1]?.wholeSecond).toBe(!hasMilliseconds);
    expect((entries[1]?.at ?? 0) % 1_000).toBe(hasMilliseconds ? 120 : 0);
    const {
      at: _at,
      wholeSecond: _whole,
      client: _client,
      request: _request,
      headers: _headers,
      ...optionalFields
    } = entries[1] as LogEntry;
    expect(optionalFields).toEqual(
      Object.fromEntries(has.split(" ").flatMap((field) => (field ? [[field, OPTIONAL_FIELDS[field]]] : []))),
    );
    // Workers Logs have records that repeat a request.
    expect(file.leftOut).toBe(name === "workers-logs.txt" ? 3 : 0);
    const isBehindProxy = ["combined-behind-proxy.log", "envoy.ndjson", "nginx-escapes.ndjson"].includes(
      name,
    );
    expect(file.warnings).toEqual(isBehindProxy ? [expect.stringContaining("behind a proxy")] : []);
  });

  test("yields the same requests with other line endings, encodings and compression", async () => {
    const bytes = readSample(name);
    const text = bytes.toString();
    const saved: Readonly<Record<string, string | Buffer>> = {
      CRLF: text.replaceAll("\n", "\r\n"),
      CR: text.replaceAll("\n", "\r"),
      "a byte-order mark": `\ufeff${text}`,
      "UTF-16": Buffer.from(`\ufeff${text}`, "utf16le"),
      "UTF-16BE": Buffer.from(`\ufeff${text}`, "utf16le").swap16(),
      "no final newline": text.trimEnd(),
      "extra empty lines": `\n\n${text}\n\n`,
      "compressed twice": gzipSync(gzipSync(bytes)),
    };
    for (const [variant, content] of Object.entries(saved)) {
      const { entries, file } = await readText(content);
      expect(listRequests(entries), variant).toEqual(REQUESTS);
      expect(file.leftOut, variant).toBe(name === "workers-logs.txt" ? 3 : 0);
    }
  });
});
