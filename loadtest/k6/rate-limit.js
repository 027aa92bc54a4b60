// @ts-check
/**
 * A k6 script that tests one rate limit of your own Worker. It sends a burst as one client, compares the allowed requests
 * with the limit, and retries once at the time in `Retry-After`.
 *
 *   k6 run -e URL=http://127.0.0.1:8787/api/items -e LIMIT=100 -e WINDOW=1m rate-limit.js
 *
 * "Run a load test" in docs/operations/test-deployment.md lists all settings.
 */
import { check, sleep } from "k6";
import http from "k6/http";
import { Counter, Trend } from "k6/metrics";

/** @typedef {import("k6/http").Response} Response */

const DEFAULT_REQUESTS_MAX = 1000;
const BURST_SECONDS_MAX = 120;
const TIMEOUT_SECONDS = 30;
/** @type {Record<string, number>} */
const UNIT_SECONDS = { s: 1, m: 60, h: 3600, d: 86400 };

/** @type {(name: string, pattern: RegExp, expected: string, fallback?: string) => string} */
function readSetting(name, pattern, expected, fallback) {
  const text = __ENV[name] ?? fallback;
  if (text === undefined) throw new Error(`${name} is not set. Pass ${expected} with -e ${name}=...`);
  if (!pattern.test(text)) throw new Error(`${name}: expected ${expected}, got "${text}"`);
  return text;
}

/** @type {(name: string, fallback?: number) => number} */
const readCount = (name, fallback) =>
  Number(readSetting(name, /^[1-9]\d*$/, "a positive integer", fallback?.toString()));

/** @type {(name: string, fallback?: string) => number} */
function readSeconds(name, fallback) {
  const text = readSetting(name, /^[1-9]\d*[smhd]$/, "a duration such as 10s, 1m, 1h or 31d", fallback);
  return Number(text.slice(0, -1)) * Number(UNIT_SECONDS[text.slice(-1)]);
}

/** @returns {Record<string, string>} */
function readHeaders() {
  try {
    const headers = JSON.parse(__ENV.HEADERS ?? "{}");
    const hasOnlyStrings = Object.values(headers).every((value) => typeof value === "string");
    if (headers.constructor === Object && hasOnlyStrings) return headers;
  } catch {
    // The parser's message could quote a secret.
  }
  throw new Error('HEADERS: expected a JSON object of strings, such as {"x-api-key":"test"}');
}

const request = {
  url: readSetting("URL", /^https?:\/\/\S+$/, "a URL that starts with http:// or https://"),
  method: readSetting("METHOD", /^[a-z]+$/i, "an HTTP method", "GET").toUpperCase(),
  body: __ENV.BODY ?? null,
  // Following a redirect could count a request twice, or send the load to another host.
  params: { headers: readHeaders(), redirects: 0, timeout: `${TIMEOUT_SECONDS}s` },
};
const limit = readCount("LIMIT");
const windowSeconds = readSeconds("WINDOW");
const maximum = limit + Number(readSetting("OVERSHOOT", /^\d+$/, "an integer of 0 or more", "0"));
const requests = readCount("REQUESTS", Math.min(2 * maximum, DEFAULT_REQUESTS_MAX));
const concurrency = readCount("CONCURRENCY", 10);
const maxWaitSeconds = readSeconds("MAX_WAIT", "2m");
if (requests <= maximum) {
  throw new Error(`${requests} requests cannot exceed the limit. Set REQUESTS to more than ${maximum}.`);
}
if (request.body !== null && ["GET", "HEAD"].includes(request.method)) {
  throw new Error(`BODY: a ${request.method} request has no body. Set METHOD, for example to POST.`);
}

/** @type {import("k6/options").Options} */
export const options = {
  scenarios: {
    client: {
      executor: "shared-iterations",
      maxDuration: `${BURST_SECONDS_MAX + maxWaitSeconds + 2 * TIMEOUT_SECONDS}s`,
    },
  },
  batch: concurrency,
  batchPerHost: concurrency,
  discardResponseBodies: true,
  summaryTrendStats: ["med", "p(95)", "max"],
  thresholds: { checks: ["rate==1"], rejected: ["count>0"] },
};

http.setResponseCallback(http.expectedStatuses({ min: 200, max: 499 }));

const metrics = {
  allowed: { count: new Counter("allowed"), latency: new Trend("allowed_latency", true) },
  rejected: { count: new Counter("rejected"), latency: new Trend("rejected_latency", true) },
};

/**
 * A status such as 401 comes from the application, so the limiter has allowed the request. Status 0 is a network error.
 * @type {(response: Response) => "allowed" | "rejected" | "failed"}
 */
function getOutcome({ status }) {
  if (status === 0 || status >= 500) return "failed";
  return status === 429 ? "rejected" : "allowed";
}

/** @type {(response: Response) => number} */
const getRetrySeconds = ({ headers }) => Number(/^\d+$/.exec(headers["Retry-After"] ?? "")?.[0]);

/**
 * Adds a line to k6's summary, with advice if the check has failed.
 * @type {(passed: boolean, name: string, advice: string) => boolean}
 */
const report = (passed, name, advice) =>
  check(null, { [passed ? name : `${name}. ${advice}`]: () => passed });

/** Sends the burst. It ends early if a request fails, or once the window has passed. */
function sendBurst() {
  /** @type {Record<ReturnType<typeof getOutcome>, Response[]>} */
  const responses = { allowed: [], rejected: [], failed: [] };
  const endMs = Date.now() + 1000 * Math.min(windowSeconds, BURST_SECONDS_MAX);
  for (let sent = 0; sent < requests && responses.failed.length === 0; sent += concurrency) {
    const batch = http.batch(Array.from({ length: Math.min(concurrency, requests - sent) }, () => request));
    // A batch that ends after the window may have used the next window's quota, so only its failures count.
    const isLate = Date.now() >= endMs;
    for (const response of batch) {
      const outcome = getOutcome(response);
      if (outcome === "failed" || !isLate) responses[outcome].push(response);
    }
    if (isLate) return { ...responses, isLate };
  }
  return { ...responses, isLate: false };
}

/** @type {(rejected: Response[], isLate: boolean) => void} */
function checkRetryAfter(rejected, isLate) {
  const waits = rejected.map(getRetrySeconds);
  const hasWaits = waits.every(Number.isInteger);
  if (!report(hasWaits, "every rejection has Retry-After", "Expected a number of seconds.")) return;
  // Any request of the last batch may have been decided last.
  const seconds = Math.max(...waits.slice(-concurrency));
  report(
    // A sliding window rounds up the time of a request, and the header rounds up the wait.
    seconds <= 1.1 * windowSeconds + 1,
    `Retry-After fits a window of ${windowSeconds} s: got ${seconds} s`,
    "The rule has a longer window, or has banned the client.",
  );
  if (isLate || seconds > maxWaitSeconds) {
    const reason = isLate ? "the burst ran out of time. Lower REQUESTS" : `${seconds} s is above MAX_WAIT`;
    console.warn(`The retry at Retry-After was not tested, because ${reason}.`);
    return;
  }
  console.info(`Waiting ${seconds} s for Retry-After.`);
  sleep(seconds);
  const retry = http.request(request.method, request.url, request.body, request.params);
  report(
    getOutcome(retry) === "allowed",
    `a retry after ${seconds} s is allowed`,
    `It got ${retry.error || `status ${retry.status}`}.`,
  );
}

export default function () {
  const burst = sendBurst();
  for (const outcome of /** @type {const} */ (["allowed", "rejected"])) {
    metrics[outcome].count.add(burst[outcome].length);
    for (const { timings } of burst[outcome]) metrics[outcome].latency.add(timings.duration);
  }
  const { allowed, rejected, failed, isLate } = burst;
  const errors = new Set(failed.map(({ error, status }) => error || `status ${status}`));
  // k6 does not accept an IPv6 address in the name of a check, so the errors go to the log.
  for (const error of errors) console.error(`A request failed: ${error}`);
  if (!report(failed.length === 0, "no network or server error", "See the errors above.")) return;
  if (rejected.length === 0 && allowed.length <= maximum) {
    report(false, "the burst reaches the limit in time", "Raise CONCURRENCY.");
    return;
  }
  report(
    allowed.length >= limit,
    `at least ${limit} allowed: got ${allowed.length}`,
    "The limit is lower, or the client had already used some quota.",
  );
  report(
    allowed.length <= maximum,
    `at most ${maximum} allowed: got ${allowed.length}`,
    rejected.length === 0
      ? `No request got 429, and the last got ${allowed.at(-1)?.status}. Check that an enforced rule matches.`
      : "The limit is higher, a fixed window ended during the burst, or the rule needs OVERSHOOT.",
  );
  if (rejected.length > 0) checkRetryAfter(rejected, isLate);
}
