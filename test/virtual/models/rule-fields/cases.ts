/** For each field of a rule: traffic whose result depends on that field. */
import type { RULE_FIELDS } from "../../../../shared/rules/parsing/rule-fields.ts";
import { type Deployment, HOUR, MINUTE, SECOND } from "../../support/deployment.ts";
import type { RequestOptions } from "../../support/isolate.ts";

/** A request, and what its handler does. */
export interface Step extends RequestOptions {
  readonly path?: string;
  /** The time that passes before the request. */
  readonly afterMs?: number;
  /** The key that the application's code supplies, under a rule with `match: false`. */
  readonly customer?: string;
  readonly status?: number;
  /** The response's header `x-tokens`. */
  readonly tokens?: number;
  /** True if the handler never ends. */
  readonly hangs?: boolean;
}

export interface Case {
  /** The name under which `front-ends.ts` may list a difference. The default is the field's name. */
  readonly subject?: string;
  /** What the case sets. The test checks that a middleware's result is different without it. */
  readonly set: object;
  /** Other fields, besides a limit of 2 an hour. */
  readonly rule?: object;
  /** What the rule needs in place of `set` to stay valid. */
  readonly otherwise?: object;
  readonly steps: readonly Step[];
  /** What the result includes besides the responses. */
  readonly observes?: "owner calls" | "samples" | "owners" | "metrics" | "usage" | "warnings" | "names";
  readonly fault?: (site: Deployment<unknown>) => unknown;
}

const repeat = (count: number, step: Step = {}): Step[] => Array(count).fill(step);
const from = (...ips: string[]): Step[] => ips.map((ip) => ({ ip }));
const withKey = (key: string, ip = "203.0.113.1"): Step => ({ ip, headers: { "x-api-key": key } });

const PREFLIGHT = { method: "OPTIONS", headers: { "Access-Control-Request-Method": "POST" } };
const KEY = ["header:x-api-key"];
const FIXED = { algorithm: "fixed-window" };
const CONCURRENT = { algorithm: "concurrent", window: undefined, limit: 1 };
const HANGS = { hangs: true };
const LARGE = { limit: 1_000, lease: 0, spread: "off" };
const cutOwners = ({ network }: Deployment<unknown>) => network.fail({ to: "owner" });

const tuning = (set: object, rule: object, count = 3): Case => ({
  set,
  rule: { ...LARGE, ...rule },
  steps: repeat(count),
  observes: "owner calls",
});

/** The traffic starts at 10:50 UTC. `name` has no case, because every way in selects the rule by it. */
export const CASES: Record<Exclude<keyof typeof RULE_FIELDS, "name">, readonly Case[]> = {
  match: [{ set: { match: { path: "/api/other" } }, steps: repeat(3) }],
  key: [
    { set: { key: KEY }, steps: [withKey("a"), withKey("a", "203.0.113.2"), withKey("a"), withKey("b")] },
    { set: { key: ["all"] }, steps: from("203.0.113.1", "203.0.113.2", "203.0.113.3") },
    { subject: "preflight", set: { key: KEY }, steps: repeat(3, PREFLIGHT) },
  ],
  missing: [
    { set: { missing: "deny" }, rule: { key: KEY }, steps: [{}, withKey("a")] },
    { set: { missing: "skip" }, rule: { key: KEY }, steps: repeat(3) },
  ],
  ipv6_prefix: [
    { set: { ipv6_prefix: 48 }, steps: from("2001:db8:0:1::", "2001:db8:0:2::", "2001:db8:0:3::") },
  ],
  ipv4_prefix: [{ set: { ipv4_prefix: 24 }, steps: from("203.0.113.1", "203.0.113.2", "203.0.113.3") }],
  limit: [
    { set: { limit: 1 }, steps: repeat(2) },
    { subject: "preflight", set: { limit: 0 }, rule: FIXED, steps: [PREFLIGHT, {}] },
    { subject: "preflight", set: { limit: 1 }, steps: [PREFLIGHT, {}, {}] },
  ],
  limits: [
    { set: { limits: { by: "header:x-plan", pro: 3 } }, steps: repeat(4, { headers: { "x-plan": "pro" } }) },
    { set: { limits: { by: "country", DE: 1 } }, steps: repeat(2, { cf: { country: "DE" } }) },
    {
      set: { limits: { by: "path", "/api/a": 1 } },
      steps: ["a", "b", "a", "b"].map((name) => ({ path: `/api/${name}` })),
    },
    {
      set: { limits: { by: "method", POST: 5, DELETE: 1 } },
      steps: repeat(2, { method: "POST", headers: { "X-HTTP-Method-Override": "DELETE" } }),
    },
    { set: { limits: { by: "header:x-api-key", a: 1 } }, rule: { key: KEY }, steps: repeat(2, withKey("a")) },
  ],
  window: [
    { set: { window: "1m" }, steps: [...repeat(3), { afterMs: 3 * MINUTE }] },
    { set: { window: "hour" }, steps: [...repeat(3), { afterMs: 11 * MINUTE }] },
  ],
  time_zone: [
    {
      set: { time_zone: "Pacific/Auckland" },
      rule: { window: "day" },
      steps: [...repeat(3), { afterMs: 11 * MINUTE }],
    },
  ],
  exact: [tuning({ exact: true }, {})],
  threshold: [tuning({ threshold: 2 }, {})],
  excess_max: [tuning({ excess_max: 0.009 }, { threshold: "auto" })],
  lease: [tuning({ lease: 0.1 }, { threshold: 1, window: "1m" }, 12)],
  // A third request could coincide with a probe of the owner, whose delay is random.
  grace: [{ ...tuning({ grace: 0 }, { threshold: 2, on_failure: "closed" }, 2), fault: cutOwners }],
  algorithm: [
    { set: { algorithm: "token-bucket" }, steps: [...repeat(3), { afterMs: 31 * MINUTE }] },
    { set: { ...CONCURRENT, hold_max: "1h" }, steps: [{}, {}, HANGS, {}] },
  ],
  hold_max: [
    {
      set: { hold_max: "6h" },
      rule: CONCURRENT,
      otherwise: { hold_max: "1h" },
      steps: [HANGS, { afterMs: 2 * HOUR }, { afterMs: 5 * HOUR }],
    },
  ],
  burst: [{ set: { burst: 3 }, rule: { algorithm: "token-bucket" }, steps: repeat(4) }],
  cost: [
    { set: { cost: 2 }, steps: repeat(2) },
    { set: { cost: { by: "header:x-cost", max: 2 } }, steps: repeat(2, { headers: { "x-cost": "2" } }) },
    { set: { cost: { by: "response-header:x-tokens", max: 2 } }, steps: repeat(2, { tokens: 2 }) },
  ],
  count: [{ set: { count: { status: [401] } }, steps: [{}, {}, ...repeat(3, { status: 401 })] }],
  block_for: [
    { set: { block_for: "3h" }, steps: [...repeat(3), { afterMs: 2 * HOUR }, { afterMs: 2 * HOUR }] },
  ],
  warn_at: [{ set: { warn_at: 0.5 }, steps: repeat(2), observes: "warnings" }],
  warn_remaining: [{ set: { warn_remaining: 1 }, steps: repeat(2), observes: "warnings" }],
  over: [{ set: { over: "wait" }, rule: { window: "5s" }, steps: repeat(3) }],
  wait_max: [{ set: { wait_max: "30s" }, rule: { over: "wait", window: "20s" }, steps: repeat(3) }],
  owners: [{ set: { owners: 1 }, steps: from("203.0.113.1", "203.0.113.2"), observes: "owners" }],
  on_failure: [
    { set: { on_failure: "closed" }, steps: repeat(1), fault: cutOwners },
    { set: { on_failure: "open" }, steps: repeat(3), fault: cutOwners },
  ],
  deadline: [
    {
      set: { deadline: "100ms" },
      rule: { on_failure: "closed" },
      steps: repeat(1),
      fault: ({ network }) => network.slow({ to: "owner" }, 300),
    },
  ],
  align: [
    {
      set: { align: "clock" },
      rule: FIXED,
      steps: [...repeat(2), { afterMs: 9 * MINUTE }, { afterMs: MINUTE }],
    },
    {
      set: { align: "first-request" },
      rule: FIXED,
      steps: [...repeat(3), { afterMs: HOUR - MINUTE }, { afterMs: MINUTE + SECOND }],
    },
  ],
  spread: [
    {
      ...tuning({ spread: "auto" }, { limit: 20 }),
      steps: from(...Array.from({ length: 10 }, (_, host) => `192.0.2.${host}`)),
      observes: "samples",
    },
  ],
  mode: [
    { set: { mode: "shadow" }, steps: repeat(3) },
    { set: { mode: "shadow" }, rule: { on_failure: "closed" }, steps: repeat(1), fault: cutOwners },
  ],
  usage: [
    { set: { usage: true }, steps: repeat(3), observes: "usage" },
    { subject: "preflight", set: { usage: true }, steps: [PREFLIGHT, {}], observes: "usage" },
  ],
  key_display: [
    {
      set: { key_display: "plain" },
      rule: { match: false, warn_at: 0.5 },
      steps: repeat(2, { customer: "acme" }),
      observes: "names",
    },
  ],
  allow: [
    { set: { allow: ["203.0.113.0/24"] }, steps: repeat(3) },
    { set: { allow: ["header:x-api-key=a"] }, rule: { key: KEY }, steps: repeat(3, withKey("a")) },
    { subject: "a header in a list", set: { allow: ["header:x-api-key=a"] }, steps: repeat(3, withKey("a")) },
  ],
  deny: [
    { set: { deny: ["203.0.113.0/24"] }, steps: repeat(1) },
    {
      subject: "an address outside the key",
      set: { deny: ["203.0.113.0/24"] },
      rule: { key: KEY },
      steps: [withKey("a")],
    },
  ],
  candidate: [
    {
      set: { candidate: { limit: 1, window: "1h" } },
      rule: { limit: 3 },
      steps: repeat(4),
      observes: "metrics",
    },
  ],
  action: [
    { set: { action: { kind: "deny", status: 402 } }, steps: repeat(3) },
    { set: { action: { kind: "tag" } }, steps: repeat(3) },
  ],
};
