/**
 * A mistake stops a Worker while its main module runs. A module that a handler imports has the same restrictions, but runs
 * after the deployment has succeeded, so nothing may throw there.
 */
import { mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { convertV4MiniflareOptions, Miniflare } from "miniflare";
import { beforeAll, describe, expect, it } from "vitest";
import { LATEST_FEATURES } from "../../cli/config/wrangler-version.ts";
import { bundle } from "../../loadtest/cluster/bundle.ts";

const getPreset = (name: string): string =>
  JSON.stringify(fileURLToPath(new URL(`../../presets/${name}.ts`, import.meta.url)));

const PACKAGE = {
  onecount: `
    export { createLimiter, KeyOwner } from ${getPreset("core")};
    export { rateLimit } from ${getPreset("hono")};`,
  service: `
    export { createLimiter, KeyOwner } from ${getPreset("core")};
    export { connectLimiter, serveLimiter } from ${getPreset("service")};`,
};
const bundles: Record<string, string> = {};

beforeAll(async () => {
  const folder = await mkdtemp(join(tmpdir(), "onecount-startup-"));
  for (const [name, source] of Object.entries(PACKAGE)) {
    await writeFile(join(folder, `${name}.ts`), source);
    await bundle({ [name]: join(folder, `${name}.ts`) }, folder);
    bundles[name] = await readFile(join(folder, `${name}.js`), "utf8");
  }
  await rm(folder, { recursive: true });
});

interface Worker {
  /** The first module is the main one. */
  readonly modules: Readonly<Record<string, string>>;
  readonly bindings?: object;
  readonly entry?: keyof typeof PACKAGE;
  readonly [option: string]: unknown;
}

const toOptions = ({ modules, entry = "onecount", ...options }: Worker): object => ({
  compatibilityDate: LATEST_FEATURES.compatibilityDate,
  modulesRoot: "/",
  modules: Object.entries({ ...modules, onecount: bundles[entry] }).map(([name, contents]) => ({
    type: "ESModule",
    path: `/${name}.js`,
    contents,
  })),
  durableObjects: { KEY_OWNER: { className: "KeyOwner", useSQLite: true } },
  ...options,
});

/** Returns the statuses of three requests to the first Worker, or the error if a Worker does not start. */
async function getOutcome(...workers: Worker[]): Promise<string> {
  const lines: string[] = [];
  const miniflare = new Miniflare(
    convertV4MiniflareOptions({
      cf: false,
      handleStructuredLogs: ({ message }) => void lines.push(message),
      workers: workers.map(toOptions) as never,
    }),
  );
  const send = async (): Promise<number> => (await miniflare.dispatchFetch("http://localhost/")).status;
  try {
    return [await send(), await send(), await send()].join();
  } catch (error) {
    return `${error} ${lines}`;
  } finally {
    await miniflare.dispose().catch(() => undefined);
  }
}

const SITE = { match: { path: "/**" }, limit: 2, window: "1h", deadline: "10s" };
const LIMITED = "200,200,429";
const ALLOWED = "200,200,200";

const HEAD = `
  import * as onecount from "./onecount.js";
  const { connectLimiter, createLimiter, rateLimit, serveLimiter } = onecount;
  const hello = () => new Response("Hello");`;
const OBJECTS = 'export { KeyOwner } from "./onecount.js";';
const AWAIT = 'await crypto.subtle.digest("SHA-256", new Uint8Array(1));';
const PROTECT = "export default createLimiter().protect(hello);";
const PROTECT_SIGN_IN = 'export default createLimiter().protect(hello, ["site", "sign-in"]);';
const IMPORT_IN_HANDLER = `
  export default { fetch: async (...args) => (await import("./site.js")).default.fetch(...args) };`;

/** Each has its code and variables, a word of its error, and its statuses if it is found only after startup. */
const MISTAKES = [
  ["a misspelled field", PROTECT, { RULES: { site: { ...SITE, blok_for: "1h" } } }, "blok_for", LIMITED],
  ["a missing field", PROTECT, { RULES: { site: { match: SITE.match, limit: 2 } } }, "window", ALLOWED],
  ["an unknown rule", PROTECT_SIGN_IN, { RULES: { site: SITE } }, '"sign-in"; the rules are site', LIMITED],
  [
    "an invalid proxy",
    PROTECT,
    { RULES: { site: SITE }, TRUSTED_PROXIES: "192.0.2.300" },
    "TRUSTED_",
    ALLOWED,
  ],
  [
    "an unknown jurisdiction",
    PROTECT,
    { RULES: { site: SITE }, JURISDICTION: "EU" },
    "JURISDICTION",
    LIMITED,
  ],
] as const;

describe.each(MISTAKES)("%s", (_mistake, code, bindings, word, statuses) => {
  it("stops the Worker, even after a top-level await", async () => {
    const outcome = await getOutcome({ modules: { main: HEAD + OBJECTS + AWAIT + code }, bindings });
    expect(outcome).toMatch(new RegExp(`Onecount cannot start: .*${word}`));
  });

  it("fails no request if a handler imports the limiter's module, and the objects are in another Worker", async () => {
    const outcome = await getOutcome(
      {
        modules: { main: IMPORT_IN_HANDLER, site: HEAD + code },
        bindings,
        durableObjects: { KEY_OWNER: { className: "KeyOwner", scriptName: "objects" } },
      },
      { name: "objects", modules: { main: `${OBJECTS} export default {};` } },
    );
    expect(outcome).toBe(statuses);
  });
});

it.each([
  { compatibilityDate: "2024-04-03", compatibilityFlags: ["nodejs_compat"] },
  { compatibilityFlags: ["disallow_importable_env"] },
])(
  "a mistake in the option env fails no request of a module that a handler imports, with %j",
  async (options) => {
    const RULES = JSON.stringify({ site: { ...SITE, blok_for: "1h" } });
    const site = `${HEAD} export default createLimiter({ env: { RULES: ${RULES} } }).protect(hello);`;
    const modules = { main: OBJECTS + IMPORT_IN_HANDLER, site };
    expect(await getOutcome({ modules, ...options })).toBe(LIMITED);
  },
);

it("a missing field stops a Worker that has only `rateLimit`", async () => {
  const main = `${HEAD} ${OBJECTS} rateLimit(createLimiter()); export default { fetch: hello };`;
  const bindings = { RULES: { site: { match: SITE.match, window: "1h" } } };
  expect(await getOutcome({ modules: { main }, bindings })).toMatch(
    /Onecount cannot start: rule "site", limit/,
  );
});

it.each([
  ["a top-level await", AWAIT + PROTECT, { RULES: { site: SITE }, TRUSTED_PROXIES: "192.0.2.0/24" }],
  [
    "an entry for a limiter that is created after `rateLimit`",
    `const first = createLimiter();
     rateLimit(first);
     createLimiter({ rules: { later: { match: false, limit: 1, window: "1m" } } });
     export default first.protect(hello, "site");`,
    { RULES: { site: SITE, later: { limit: 9 } } },
  ],
  [
    "other variables in the option env",
    `import { env } from "cloudflare:workers";
     const own = { KEY_OWNER: env.KEY_OWNER, RULES: env.LIMITS };
     export default createLimiter({ env: own }).protect(hello, "site");`,
    { LIMITS: { site: SITE }, RULES: ["be kind"], JURISDICTION: "Delaware", TRUSTED_PROXIES: "*" },
  ],
  [
    "no RULES, as in a preview",
    `export default createLimiter({ rules: { site: ${JSON.stringify(SITE)} } }).protect(hello, ["site", "sign-in"]);`,
    {},
  ],
])("a Worker with %s starts and limits", async (_title, code, bindings) => {
  expect(await getOutcome({ modules: { main: HEAD + OBJECTS + code }, bindings })).toBe(LIMITED);
});

describe("with `connectLimiter`", () => {
  const start = (RULES: object): Promise<string> =>
    getOutcome(
      {
        entry: "service",
        modules: { main: `${HEAD} export default connectLimiter().protect(hello, "site");` },
        bindings: { RULES: { other: SITE } },
        durableObjects: {},
        serviceBindings: { LIMITER: { name: "limiter", entrypoint: "RateLimiter" } },
      },
      {
        name: "limiter",
        entry: "service",
        modules: {
          main: `${HEAD} ${OBJECTS} export const RateLimiter = serveLimiter(createLimiter()); export default {};`,
        },
        bindings: { RULES },
      },
    );

  it("the application names a rule that only the limiter's Worker has", async () => {
    expect(await start({ site: SITE })).toBe(LIMITED);
  });

  it("a missing field stops the limiter's Worker", async () => {
    expect(await start({ site: { limit: 2 } })).toMatch(/Onecount cannot start: rule "site", window/);
  });
});
