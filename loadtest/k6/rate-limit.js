// @ts-check
/**
 * A k6 script that tests one rate limit of your own Worker. It sends a burst as one client, compares the allowed requests
 * with the limit, checks the window, and retries once at the time in `Retry-After`.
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
  if (text === undefined) {
    throw new Error(`${name} is not set. Pass ${expected} with -e ${name}=...`);
  }
  if (!pattern.test(text)) {
    throw new Error(`${name}: expected ${expected}, got "${text}"`);
  }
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
    if (headers.constructor === Object && hasOnlyStrings) {
      return headers;
    }
  } catch {
    // The parser's message could quote a secret.
  }
  throw new Error('HEADERS: expected a JSON object of strings, such as {"x-api-key":"test"}');
}

/**
 * k6 sends a text body without a type, which most handlers refuse. The default is JSON or, as with `curl -d`, a form.
 * @type {(headers: Record<string, string>, body: string | undefined) => Record<string, string>}
 */
function addContentType(headers, body) {
  if (body === undefined || Object.keys(headers).some((name) => /^content-type$/i.test(name))) {
    return headers;
  }
  const type = /^\s*[[{]/.test(body) ? "application/json" : "application/x-www-form-urlencoded";
  return { ...headers, "Content-Type": type };
}

const request = {
  url: readSetting("URL", /^https?:\/\/\S+$/, "a URL that starts with http:// or https://"),
  method: readSetting("METHOD", /^[a-z]+$/i, "an HTTP method", "GET").toUpperCase(),
  body: __ENV.BODY ?? null,
  // Following a redirect could count a request twice, or send the load to another host.
  params: {
    headers: addContentType(readHeaders(), __ENV.BODY),
    redirects: 0,
    timeout: `${TIMEOUT_SECONDS}s`,
  },
};
const limit = readCount("LIMIT");
const windowSeconds = readSeconds("WINDOW");
const rejectionStatus = Number(readSetting("STATUS", /^[2-5]\d\d$/, "an HTTP status such as 402", "429"));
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

http.setResponseCallback(http.expectedStatuses({ min: 200, max: 499 }, rejectionStatus));

const metrics = {
  allowed: { count: new Counter("allowed"), latency: new Trend("allowed_latency", true) },
  rejected: { count: new Counter("rejected"), latency: new Trend("rejected_latency", true) },
};

/**
 * A status such as 401 comes from the application, so the limiter has allowed the request. Status 0 is a network error.
 * @type {(response: Response) => "allowed" | "rejected" | "failed"}
 */
function getOutcome({ status, headers }) {
  // The application may use a status such as 403 or 503 too.
  if (status === rejectionStatus && (status === 429 || headers["Retry-After"])) {
    return "rejected";
  }
  return status === 0 || status >= 500 ? "failed" : "allowed";
}

/**
 * Returns advice if one of these responses looks like a rejection with another status.
 * @type {(responses: Response[]) => string | undefined}
 */
function suggestStatus(responses) {
  const status = responses.find(({ headers }) => headers["Retry-After"])?.status;
  if (status === undefined) {
    return undefined;
  }
  return `A request got ${status} with Retry-After. If that is the rule's action.status, pass -e STATUS=${status}.`;
}

/** @type {(allowed: Response[]) => string} */
function explainNoRejection(allowed) {
  const status = Number(allowed.at(-1)?.status);
  if (status === rejectionStatus) {
    return `The responses with status ${status} have no Retry-After.`;
  }
  const advice = [400, 405, 415, 422].includes(status)
    ? "The rule may not count requests that the handler refuses. Check METHOD, BODY and the Content-Type in HEADERS."
    : "Check that an enforced rule matches, and counts that status.";
  return `No request got ${rejectionStatus}, and the last got ${status}. ${advice}`;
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
      if (outcome === "failed" || !isLate) {
        responses[outcome].push(response);
      }
    }
    if (isLate) {
      return { ...responses, isLate };
    }
  }
  return { ...responses, isLate: false };
}

/**
 * Parses a header such as `"login";q=5;w=60, "api";q=100;w=1`.
 * @type {(header: string | undefined) => { name: string, params: Record<string, string> }[]}
 */
const parseItems = (header = "") =>
  header.split(",").map((item) => {
    const [name = "", ...params] = item.split(";").map((part) => part.trim());
    return { name, params: Object.fromEntries(params.map((param) => param.split("="))) };
  });

/**
 * Lists the rules that a response's headers describe. Times are in seconds, and a missing value is NaN.
 * @type {(response: Response) => { window: number, remaining: number, wait: number }[]}
 */
function listQuotas({ headers }) {
  const items = parseItems(headers.Ratelimit);
  // Drafts 6 and 7 describe one rule, and do not name it.
  const { remaining = headers["Ratelimit-Remaining"], reset = headers["Ratelimit-Reset"] } =
    Object.fromEntries(items.map(({ name }) => name.split("=")));
  return parseItems(headers["Ratelimit-Policy"]).map(({ name, params }) => {
    // Draft 12 renames the parameters r and t to a and w.
    const { r, a, t, w } = items.find((item) => item.name === name)?.params ?? {};
    return {
      window: Number(params.w),
      remaining: Number(r ?? a ?? remaining),
      wait: Number(t ?? w ?? reset),
    };
  });
}

/**
 * Returns the window of the rule that has rejected a request, or NaN if the headers do not describe that rule. A rule
 * with some remaining quota can still reject a request with a higher cost.
 * @type {(rejection: Response) => number}
 */
function getStatedWindow(rejection) {
  const [quota] = listQuotas(rejection)
    .filter(({ remaining, wait }) => remaining === 0 || wait === getRetrySeconds(rejection))
    .sort((one, other) => one.remaining - other.remaining || other.wait - one.wait);
  return Number(quota?.window);
}

/**
 * Retry-After alone cannot show that a window is too short, because a fixed window may be about to end, and a token bucket
 * refills gradually.
 * @type {(rejection: Response, burstSeconds: number) => void}
 */
function checkWindow(rejection, burstSeconds) {
  const stated = getStatedWindow(rejection);
  const wait = getRetrySeconds(rejection);
  const waitsForWindow = wait + burstSeconds >= 0.9 * windowSeconds;
  // Calendar months have 28 to 31 days, and daylight saving time adds or removes an hour.
  const days = windowSeconds / 86400;
  const tolerance = (days >= 28 ? 3 * 86400 : 0) + (days >= 1 ? 3600 : 0);
  const isEqual = Math.abs(stated - windowSeconds) <= tolerance;
  if (Number.isNaN(stated)) {
    if (waitsForWindow) {
      return;
    }
    console.warn(
      `WINDOW was not confirmed: Retry-After is ${rejection.headers["Retry-After"] ?? "missing"}, and no RateLimit-Policy header states the window. Unless the rule is a fixed window or a token bucket, its window may be shorter than ${windowSeconds} s.`,
    );
  } else if (!isEqual && waitsForWindow && wait > getLongestWait(stated)) {
    console.warn(
      `WINDOW was not confirmed: the rule's window is ${stated} s, and the client is banned for ${wait} s.`,
    );
  } else {
    report(
      isEqual,
      `the window is ${windowSeconds} s: got ${stated} s`,
      "Correct the rule's window, or WINDOW.",
    );
  }
}

/**
 * A sliding window rounds up the time of a request, and the header rounds up the wait.
 * @type {(window: number) => number}
 */
const getLongestWait = (window) => 1.1 * window + 1;

/** @type {(rejected: Response[], isLate: boolean) => void} */
function checkRetryAfter(rejected, isLate) {
  const waits = rejected.map(getRetrySeconds);
  const hasWaits = waits.every(Number.isInteger);
  if (!report(hasWaits, "every rejection has Retry-After", "Expected a number of seconds.")) {
    return;
  }
  // Any request of the last batch may have been decided last.
  const seconds = Math.max(...waits.slice(-concurrency));
  report(
    seconds <= getLongestWait(windowSeconds),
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
  const startMs = Date.now();
  const burst = sendBurst();
  for (const outcome of /** @type {const} */ (["allowed", "rejected"])) {
    metrics[outcome].count.add(burst[outcome].length);
    for (const { timings } of burst[outcome]) {
      metrics[outcome].latency.add(timings.duration);
    }
  }
  const { allowed, rejected, failed, isLate } = burst;
  const errors = new Set(failed.map(({ error, status }) => error || `status ${status}`));
  // k6 does not accept an IPv6 address in the name of a check, so the errors go to the log.
  for (const error of errors) {
    console.error(`A request failed: ${error}`);
  }
  const failureAdvice = suggestStatus(failed) ?? "See the errors above.";
  if (!report(failed.length === 0, "no network or server error", failureAdvice)) {
    return;
  }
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
      ? (suggestStatus(allowed) ?? explainNoRejection(allowed))
      : "The limit is higher, a window ended during the burst, or the rule needs OVERSHOOT.",
  );
  const rejection = rejected.at(-1);
  if (rejection === undefined) {
    return;
  }
  checkWindow(rejection, (Date.now() - startMs) / 1000);
  checkRetryAfter(rejected, isLate);
}
