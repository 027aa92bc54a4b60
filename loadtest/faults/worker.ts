/** The Worker under test, its published guarantees, and its build from a packed package. */
import type { Guarantee } from "../../cli/probe/history.ts";
import type { Scope } from "../bench/scope.ts";
import { bundleProject, installPackage, writeProject } from "../tools/user-project.ts";
import { COMPATIBILITY_DATE, type Program } from "./member.ts";

/** No month may end during a run. If one is about to end in UTC, it ended hours ago in this other zone. */
const endsMonthSoon = new Date(Date.now() + 12 * 3_600_000).getUTCMonth() !== new Date().getUTCMonth();
const MONTH = { window: "month", time_zone: endsMonthSoon ? "Pacific/Kiritimati" : "UTC" };

/** Each rule as a user writes it, and what docs/concepts/accuracy.md promises for it. */
export const RULES = {
  site: {
    fields: { limit: 24, window: "10s" },
    guarantee: { limit: 24, windowMs: 10_000, localAllowance: 5, leasesMax: 6, onFailure: "local" },
  },
  login: {
    fields: { limit: 3, window: "10s", on_failure: "closed" },
    guarantee: { limit: 3, windowMs: 10_000, localAllowance: 0, leasesMax: 0, onFailure: "closed" },
  },
  checkout: {
    fields: { limit: 100, window: "1m", threshold: 1, grace: 0, lease: 0, on_failure: "closed" },
    guarantee: { limit: 100, windowMs: 60_000, localAllowance: 0, leasesMax: 0, onFailure: "closed" },
  },
  quota: {
    fields: { limit: 160, ...MONTH, on_failure: "closed", usage: true },
    guarantee: { limit: 160, windowMs: Infinity, localAllowance: 0, leasesMax: 10, onFailure: "closed" },
  },
  "soft-quota": {
    fields: { limit: 160, ...MONTH, usage: true },
    guarantee: { limit: 160, windowMs: Infinity, localAllowance: 0, leasesMax: 10, onFailure: "local" },
  },
} as const satisfies Record<string, { fields: object; guarantee: Guarantee }>;

export type RuleName = keyof typeof RULES;

const rules = Object.entries(RULES).map(([name, { fields }]) => [
  name,
  { match: { path: `/${name}` }, ...fields },
]);

/** The previous release runs this program too. */
const CODE = `import { createLimiter } from "onecount";
import { api } from "onecount/api";

export { KeyOwner } from "onecount";

const limiter = createLimiter({ rules: ${JSON.stringify(Object.fromEntries(rules))}, plugins: [api] });

export default limiter.protect({ fetch: () => new Response("Hello") });
`;

/** Packs a checkout, installs the package in a new project, and bundles the Worker with Wrangler. */
export async function buildWorker(scope: Scope, source?: string): Promise<Program> {
  const folder = await scope.folder();
  await installPackage(folder, source);
  const { file } = await bundleProject(await writeProject(folder, "site", CODE, COMPATIBILITY_DATE));
  return { file, className: "KeyOwner" };
}
