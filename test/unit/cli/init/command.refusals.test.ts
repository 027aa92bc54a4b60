/** `onecount init` makes all of its changes or none. */
import { readdirSync, rmSync } from "node:fs";
import * as fc from "fast-check";
import { stringify } from "smol-toml";
import { beforeEach, expect, it } from "vitest";
import { cases } from "../../../length.ts";
import { enterProject, type Files, write } from "../../temp-project.ts";
import { check } from "../check/run-check.ts";
import { init } from "./run-init.ts";
import { takeSnapshot } from "./snapshot.ts";

beforeEach(enterProject);

const SHOP = { name: "shop", main: "index.js", compatibility_date: "2026-01-01" };
const HELLO = 'export default { fetch: () => new Response("hello") };';
const PROGRAM = 'export default { worker: { name: "shop", entrypoint: "index.js" } };';

const withConfig = (settings: object): Files => ({ "wrangler.json": { ...SHOP, ...settings } });

/** The expected message, the files that differ from a plain Worker's, and the options. */
const REFUSALS: [RegExp, Files, ...string[]][] = [
  [/no fetch handler, so there is nothing to limit/, { "index.js": "export default { scheduled() {} };" }],
  [
    /Service Worker syntax.*Convert it to an ES module/s,
    { "index.js": 'addEventListener("fetch", handle);' },
  ],
  [/has no default export/, { "index.js": "export const a = 1;" }],
  [/cannot be parsed/, { "index.js": "export default {" }],
  [/does not recognize.*limiter\.protect\(handler\).*--proxy/s, { "index.js": "export default serve();" }],
  [/has its own KeyOwner/, { "index.js": `export class KeyOwner {}\n${HELLO}` }],
  [/its own variable RULES/, { "index.js": "export default { fetch: (_, env) => apply(env.RULES) };" }],
  [/its own variable SERVER_TIMING/, withConfig({ vars: { SERVER_TIMING: "true" } })],
  [/cannot work with.*JURISDICTION/s, withConfig({ vars: { JURISDICTION: "Delaware" } })],
  [
    /needs Wrangler 4\.33 or later, and this project uses 3\.114\.1/,
    { "node_modules/wrangler/package.json": { version: "3.114.1" } },
  ],
  [/needs Wrangler 4\.33 or later/, { "package.json": { devDependencies: { wrangler: "^3.50.0" } } }],
  [
    /@cloudflare\/vite-plugin uses 4\.20\.0/,
    {
      "package.json": { devDependencies: { "@cloudflare/vite-plugin": "^1.0.0" } },
      "node_modules/@cloudflare/vite-plugin/package.json": { dependencies: { wrangler: "4.20.0" } },
    },
  ],
  [/a Pages project/, withConfig({ pages_build_output_dir: "dist" })],
  [
    /a Pages project/,
    {
      ...withConfig({ main: undefined }),
      "package.json": { scripts: { build: "x", deploy: "wrangler pages deploy out" } },
    },
  ],
  [/neither "main" nor static assets/, withConfig({ main: undefined })],
  [/none\.js, which does not exist/, withConfig({ main: "none.js" })],
  [
    /both "migrations" and "exports"/,
    withConfig({ exports: { A: { type: "durable-object" } }, migrations: [{ tag: "v1" }] }),
  ],
  [
    /binds the class Room, but/,
    withConfig({ durable_objects: { bindings: [{ name: "ROOM", class_name: "Room" }] } }),
  ],
  [/KeyOwner needs SQLite storage/, withConfig({ migrations: [{ tag: "v1", new_classes: ["KeyOwner"] }] })],
  [
    /not deployed.*undo.*would reset all counters/s,
    withConfig({ migrations: [{ tag: "v1", new_sqlite_classes: ["KeyOwner"] }] }),
    "--separate-objects",
  ],
  [/needs the folder limiter/, { "limiter/notes.txt": "" }, "--proxy"],
  [/has no "name"/, withConfig({ name: undefined }), "--proxy"],
  [
    /previews .* need Durable Objects of their own.*production/s,
    withConfig({ previews: {} }),
    "--separate-objects",
  ],
  [/--separate-objects does not apply/, withConfig({ no_bundle: true }), "--separate-objects"],
  [/cannot write \.dev\.vars|cannot read \.dev\.vars/, { ".dev.vars/file": "" }, "--dashboard"],
];

async function expectRefusal(message: RegExp, ...args: string[]): Promise<void> {
  const before = takeSnapshot();
  expect(await init(...args)).toMatchObject({ status: 1, stderr: expect.stringMatching(message) });
  expect(takeSnapshot()).toEqual(before);
}

it.each(REFUSALS)("refuses with %s", (message, files, ...args) => {
  write({ "wrangler.json": SHOP, "index.js": HELLO, ...files });
  return expectRefusal(message, ...args);
});

it.each<[RegExp, Files]>([
  [
    /--config apps\/api\/wrangler\.json\n.*--config apps\/web/,
    {
      "package.json": { workspaces: ["apps/*"] },
      "apps/api/wrangler.json": SHOP,
      "apps/web/wrangler.json": SHOP,
    },
  ],
  [
    /--config wrangler\.json\n.*--config api\//,
    { "pnpm-workspace.yaml": "packages:\n  - api\n", "wrangler.json": SHOP, "api/wrangler.json": SHOP },
  ],
  [/--config worker\/wrangler\.json/, { "package.json": {}, "worker/wrangler.json": SHOP }],
  [/root of a monorepo/, { "package.json": { workspaces: ["apps/*"] } }],
  [/only wrangler\.toml\.example/, { "package.json": {}, "wrangler.toml.example": "" }],
  [/not a Worker yet/, { "package.json": {}, "lib/server.js": "" }],
  [/no package\.json here/, {}],
  [/does not recognize/, { "cloudflare.config.ts": PROGRAM, "index.js": "export default serve();" }],
  [/index.js, which does not exist/, { "cloudflare.config.ts": PROGRAM }],
])("refuses a folder without one clear Worker with %s", (message, files) => {
  write(files);
  return expectRefusal(message);
});

it("refuses to change a parent folder's Worker from another package", () => {
  write({ "wrangler.json": SHOP, "index.js": HELLO, "web/package.json": {} });
  process.chdir("web");
  return expectRefusal(/belongs to a parent folder/);
});

const optional = <T>(...values: T[]): fc.Arbitrary<T | undefined> =>
  fc.oneof(
    { arbitrary: fc.constant(undefined), weight: 3 },
    { arbitrary: fc.constantFrom(...values), weight: 1 },
  );

const projects = fc.record({
  settings: fc.record({
    main: optional("dist/worker.js", "missing.js", "other.js"),
    compatibility_date: optional("2023-01-01", "2025-01-01"),
    no_bundle: optional(true),
    assets: optional<object>(
      { directory: "public" },
      { directory: "public", not_found_handling: "single-page-application", run_worker_first: ["/health"] },
    ),
    vars: optional<object>(
      { STAGE: "live" },
      { HEADERS: "mine" },
      { RULES: '{"a":{"match":{"path":"/**"},"limit":50,"window":"1m"}}' },
    ),
    migrations: optional<object>(
      [],
      [{ tag: "v1", new_sqlite_classes: ["Room"] }],
      [{ tag: "v1", deleted_classes: ["Room"] }],
    ),
    routes: optional(["example.com/api/*"]),
    env: optional<object>(
      { live: {} },
      { live: { main: "other.js" } },
      { live: { migrations: [{ tag: "v1" }] } },
    ),
    previews: optional({}),
  }),
  isToml: fc.boolean(),
  otherCode: fc.constantFrom(HELLO, "export default { queue() {} };", "export default serve();"),
  obstacle: optional(...REFUSALS.map(([, files]) => files)),
  extra: optional<Files>(
    { ".env": "A=1" },
    { ".dev.vars": "\ufeffA=1\r\n", ".gitignore": "dist" },
    { "package.json": { devDependencies: { vitest: "5", wrangler: "4.40.0" } } },
  ),
  args: optional(["--proxy"], ["--separate-objects"], ["--path", "/login"], ["--dashboard"]),
});

it("leaves a project byte for byte as it was after a refusal, and otherwise passes the check and is idempotent", async () => {
  const statuses = new Set<number>();
  const property = fc.property(
    projects,
    async ({ settings, isToml, otherCode, obstacle, extra, args = [] }) => {
      for (const name of readdirSync(".")) {
        rmSync(name, { recursive: true });
      }
      const config = { ...SHOP, ...JSON.parse(JSON.stringify(settings)) };
      write({
        [isToml ? "wrangler.toml" : "wrangler.json"]: isToml ? stringify(config) : config,
        "index.js": HELLO,
        "other.js": otherCode,
        "public/index.html": "home",
        ...(obstacle ?? extra),
      });
      const before = takeSnapshot();
      const { status } = await init(...args);
      statuses.add(status);
      if (status !== 0) {
        return void expect(takeSnapshot()).toEqual(before);
      }
      expect(check()).toMatchObject({ status: 0 });
      const after = takeSnapshot();
      expect(after).not.toEqual(before);
      await init(...args);
      expect(takeSnapshot()).toEqual(after);
    },
  );
  await fc.assert(property, { numRuns: cases(400) });
  expect(statuses).toEqual(new Set([0, 1]));
});
