/** An edit for every field of the rule schema. Tests of stable ids iterate over these, and fail for a field that has none. */
import type { Field } from "./expected-values.ts";

export type Table = Readonly<Record<string, unknown>>;

export interface Edit {
  /** Fields that the rule needs before and after the edit, for the edited field to be valid. */
  readonly given?: Table;
  readonly set: Table;
  /** True if the edit changes the rule's name or how it counts, and therefore resets its counters. */
  readonly resets?: true;
}

const match = (fields: Table): Edit => ({ set: { match: { path: "/api/*", ...fields } } });
const deny = (fields: Table): Edit => ({ set: { action: { kind: "deny", ...fields } } });
const sliding = { window: "30d" };

/** Each applies to a rule for `/api/*` with `window = "month"`, and keeps `GET /api/x?v=1` with `x-app: 1` on 127.0.0.1 covered. */
export const EDITS: Readonly<Record<Field, Edit>> = {
  name: { set: { name: "renamed" }, resets: true },
  key: { set: { key: ["ip", "host"] }, resets: true },
  ipv4_prefix: { set: { ipv4_prefix: 24 }, resets: true },
  ipv6_prefix: { set: { ipv6_prefix: 56 }, resets: true },
  window: { set: { window: "day" }, resets: true },
  time_zone: { set: { time_zone: "Europe/Berlin" }, resets: true },
  algorithm: { given: sliding, set: { algorithm: "fixed-window" }, resets: true },
  align: { given: sliding, set: { align: "clock" }, resets: true },
  owners: { set: { owners: 4 }, resets: true },
  hold_max: {
    given: { algorithm: "concurrent", hold_max: "1m", window: undefined, threshold: undefined },
    set: { hold_max: "2m" },
    resets: true,
  },

  match: match({ path: "/api/:id" }),
  "match.path": match({ path: ["/api/*", "/v2/*"] }),
  "match.methods": match({ methods: ["GET", "HEAD"] }),
  "match.hosts": match({ hosts: ["127.0.0.1", "localhost"] }),
  "match.headers": match({ headers: { "x-app": "1" } }),
  "match.query": match({ query: { v: "1" } }),
  "match.country": match({ not: { country: ["AQ"] } }),
  "match.asn": match({ not: { asn: [64_496] } }),
  "match.not": match({ not: { path: "/api/health" } }),
  missing: { set: { missing: "deny" } },
  // The edits lower the limit and the burst, because raising either lifts an automatic ban.
  limit: { set: { limit: 90 } },
  limits: { set: { limits: { by: "header:x-plan", pro: 500 } } },
  "limits.by": { set: { limits: { by: "code", pro: 500 } } },
  "limits.like": { set: { limits: { by: "header:x-plan", like: { "acme-*": 500 } } } },
  exact: { set: { exact: true } },
  threshold: { set: { threshold: 2 } },
  excess_max: { set: { threshold: "auto", excess_max: 0.01 } },
  lease: { set: { lease: 0.1 } },
  grace: { set: { grace: 1 } },
  burst: { given: { ...sliding, algorithm: "token-bucket", lease: 0 }, set: { burst: 80 } },
  cost: { set: { cost: 2 } },
  "cost.by": { set: { cost: { by: "header:x-cost", max: 5 } } },
  "cost.max": { set: { cost: { by: "response-header:x-cost", max: 9 } } },
  "cost.hold": { set: { cost: { by: "response-header:x-cost", max: 9, hold: 2 } } },
  count: { set: { count: { status: "2xx" } } },
  "count.status": { set: { count: { status: [200, 401] } } },
  "count.headers": { set: { count: { headers: { "content-type": "*" } } } },
  allow: { set: { allow: ["192.0.2.0/24"] } },
  deny: { set: { deny: ["198.51.100.7"] } },
  candidate: { set: { candidate: { limit: 10, window: "1m" } } },
  "candidate.limit": { set: { candidate: { limit: 20, window: "1m" } } },
  "candidate.window": { set: { candidate: { limit: 20, window: "1h" } } },
  action: deny({ status: 420 }),
  "action.kind": { set: { action: { kind: "tag" } } },
  "action.status": deny({ status: 503 }),
  "action.body": deny({ body: "Slow down." }),
  "action.content_type": deny({ body: "<p>Slow down.", content_type: "text/html" }),
  "action.header": { set: { action: { kind: "tag", header: "x-suspect" } } },
  block_for: { set: { block_for: ["2h", "2d", "9d"] } },
  warn_at: { set: { warn_at: [0.9, 1] } },
  warn_remaining: { set: { warn_remaining: [5, 0], threshold: undefined } },
  over: { set: { over: "wait", block_for: undefined } },
  wait_max: { set: { over: "wait", wait_max: "1s", block_for: undefined } },
  on_failure: { set: { on_failure: "closed" } },
  deadline: { set: { deadline: "9s" } },
  spread: { set: { spread: "auto" } },
  mode: { set: { mode: "shadow" } },
  usage: { set: { usage: true } },
  key_display: { set: { key_display: "plain" } },
};
