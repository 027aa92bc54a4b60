/**
 * The ids under which rules have stored their data since version 0.2.0. An id names a rule's counters and bans, so a
 * changed id resets them. Never update these values from newer code.
 */
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, describe, expect, it } from "vitest";
import { ROOT } from "../../scripts/entries.ts";
import { isFull } from "../length.ts";
import { importFromSource, PREVIOUS } from "../previous-release.ts";
import { startWorkers } from "./workers.ts";

const ADMIN_TOKEN = "0123456789abcdef0123456789abcdef";

const TABLE = {
  login: { match: { path: "/login", methods: ["POST"] }, limit: 5, window: "15m", block_for: "1h" },
  api: { key: ["header:x-api-key"], limit: 100, limits: { pro: 500 }, window: "month" },
};

/** Exports a function that creates the middleware which the variable SETUP names. */
const SETUPS = `
  import { env } from "cloudflare:workers";
  import { createLimiter } from "onecount";
  import { api } from "onecount/api";

  const app = { fetch: () => new Response("ok") };
  const plugins = [api];
  const rules = {
    login: { match: { path: "/login", methods: ["POST"] }, limit: 5, window: "15m", block_for: "1h" },
    api: { key: ["header:x-api-key"], limit: 100, limits: { pro: 500 }, window: "month" },
    burst: { limit: 60, window: "1m", algorithm: "token-bucket", burst: 20 },
    slots: { limit: 2, algorithm: "concurrent", hold_max: "5m" },
    auth: { limit: 100, window: "1m", deadline: "10s" },
  };
  const serveWindows = (limiter) => ({
    async fetch(request) {
      const window = await request.json();
      return Response.json((await limiter.reserve("auth", "ann", { window })).receipt);
    },
  });
  const setups = {
    code: () => createLimiter({ rules, plugins }).protect(app),
    windows: () => serveWindows(createLimiter({ rules })),
    variable: () => createLimiter({ plugins }).protect(app),
    twoLimiters() {
      const first = createLimiter({ rules: { login: { limit: 5, window: "15m" } }, plugins });
      createLimiter({ rules: { login: { limit: 50, window: "15m" } } });
      return first.protect(app, []);
    },
  };
  export const create = setups[env.SETUP];`;

const buildProgram = (setups: string, lazy: string): string => `
  import { env } from "cloudflare:workers";
  import { create } from ${JSON.stringify(setups)};
  export { KeyOwner, RegionHub } from "onecount";

  const atModuleScope = env.PLACE === "module" ? create() : undefined;
  export default {
    async fetch(request, env, ctx) {
      const importLazily = async () => (await import(${JSON.stringify(lazy)})).default;
      const handler = atModuleScope ?? (env.PLACE === "handler" ? create() : await importLazily());
      return handler.fetch(request, env, ctx);
    },
  };`;

interface Case {
  readonly SETUP: string;
  /** Where the middleware is created: at module scope, in the handler, or in a module that the handler imports. */
  readonly PLACE: "module" | "handler" | "import";
  readonly RULES?: object;
  readonly RULE_IDS?: object;
}

// Each entry has a rule's name, its plan if it has one, and its id.
const STABLE = ["login c752d171c1551e68", "api ac743ed852e1baa9", "api pro ac743ed852e1baa9"];
const IN_CODE = [...STABLE, "burst ea2872659d1e37f4", "slots 4e3d58d52110f828", "auth 7b2c95985dc169e8"];
const RECORDED = ["login 12c05f16c4ca6cfc", "api 52ea08821eb5c489", "api pro db050893fc0e7bc2"];

const CASES: readonly (readonly [title: string, variables: Case, ids: readonly string[]])[] = [
  ["rules in code", { SETUP: "code", PLACE: "module" }, IN_CODE],
  ["rules in code, in a handler", { SETUP: "code", PLACE: "handler" }, IN_CODE],
  ["rules in code, imported lazily", { SETUP: "code", PLACE: "import" }, IN_CODE],
  ["a table in RULES", { SETUP: "variable", PLACE: "module", RULES: TABLE }, STABLE],
  [
    "a table in RULES, with an empty RULE_IDS",
    { SETUP: "variable", PLACE: "module", RULES: TABLE, RULE_IDS: {} },
    STABLE,
  ],
  [
    "a table in RULES, with recorded ids",
    {
      SETUP: "variable",
      PLACE: "module",
      RULES: TABLE,
      RULE_IDS: {
        login: "12c05f16c4ca6cfc.ef1e6cdb",
        api: { id: "52ea08821eb5c489.c467dea3", plans: { pro: "db050893fc0e7bc2" } },
      },
    },
    RECORDED,
  ],
  [
    "two limiters with one rule name",
    { SETUP: "twoLimiters", PLACE: "module" },
    ["login c752d171c1551e68", "login 8df03340487e06ee"],
  ],
];

/** The option `window` of a call under the rule `auth`, and the rule id and key hash of its counter. */
const WINDOWS: readonly (readonly [window: string | number, counter: string])[] = [
  ["1m", "7b2c95985dc169e8.d4e77748be79a6e80d249c429f897bfc"],
  ["10s", "9970c6ac1651d251.708942ec8ecd575050fda319439fa080"],
  [10, "9970c6ac1651d251.708942ec8ecd575050fda319439fa080"],
  [90, "5c9b05bd79b25d28.951796fe75ef0900e4d094e86676ab6e"],
  ["1h", "ef022bd4a1a35d0d.0ae34f7bfe84144cfbaa91fac6094264"],
  ["day", "0c603ac1cbb48ee2.f0c6d3e487f706f85243f2380d7cf99e"],
];

const BUILDS: [string, string][] = [["the current build", ROOT]];
if (isFull && PREVIOUS !== undefined) {
  BUILDS.push(["version 0.12.0", PREVIOUS]);
}

describe.each(BUILDS)("rule ids in %s", async (_build, source) => {
  const folder = await mkdtemp(join(tmpdir(), "onecount-setups-"));
  afterAll(() => rm(folder, { recursive: true, force: true }));
  const [setups, lazy] = [join(folder, "setups.js"), join(folder, "lazy.js")];
  await writeFile(setups, importFromSource(source, SETUPS));
  await writeFile(lazy, 'import { create } from "./setups.js";\nexport default create();');
  const code = importFromSource(source, buildProgram(setups, lazy));
  const createWorker = (variables: Case) => ({
    code,
    variables: { ...variables, ADMIN_TOKEN, KEY_SECRET: "fedcba9876543210fedcba9876543210" },
  });
  const urls = await startWorkers({
    ...Object.fromEntries(CASES.map(([, variables], index) => [`case-${index}`, createWorker(variables)])),
    windows: createWorker({ SETUP: "windows", PLACE: "module" }),
  });

  it.each(CASES.map(([title, , ids], index) => [title, ids, index] as const))("%s", async (_, ids, index) => {
    const response = await fetch(`${urls[`case-${index}`]}/_onecount/v1/rules`, {
      headers: { Authorization: `Bearer ${ADMIN_TOKEN}` },
    });
    const { rules } = (await response.json()) as {
      rules: { name: string; plan?: string; version: string }[];
    };
    const actual = rules.map(({ name, plan, version }) => [name, plan, version].filter(Boolean).join(" "));
    expect(actual).toEqual(ids);
  });

  it.each(WINDOWS)("a call with the window %j", async (window, counter) => {
    const response = await fetch(`${urls.windows}`, { method: "POST", body: JSON.stringify(window) });
    // A receipt starts with the rule's id and the key's hash.
    const actual = ((await response.json()) as string).split(".", 2).join(".");
    expect(actual).toBe(counter);
  });
});
