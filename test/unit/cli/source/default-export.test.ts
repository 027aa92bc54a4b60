/** The default exports that `init` recognizes. */
import { beforeEach, expect, it } from "vitest";
import { type HandlerKind, recognizeHandler } from "../../../../cli/source/default-export.ts";
import { enterProject, type Files, write } from "../../temp-project.ts";

beforeEach(enterProject);

const HONO = 'import { Hono } from "hono";\n';
const ENTRYPOINT = 'import { WorkerEntrypoint, DurableObject } from "cloudflare:workers";\n';
const SENTRY = 'import * as Sentry from "@sentry/cloudflare";\n';

it.each<[HandlerKind, string, Files?]>([
  ["object", "export default { async fetch() {} } satisfies ExportedHandler;"],
  ["object", 'const worker = { "fetch": handle } as Handler;\nexport { worker as default };'],
  ["object", `${HONO}const app = new Hono();\nexport default { ...app, scheduled() {} };`],
  ["object", `${SENTRY}export default Sentry.withSentry(() => ({}), { fetch() {} });`],
  ["object", 'export { worker as default } from "./a.js";', { "a.ts": "export const worker = { fetch };" }],
  ["class", `${ENTRYPOINT}export class Api extends WorkerEntrypoint { fetch() {} }\nexport default Api;`],
  [
    "class",
    'import Base from "./a";\nexport default class extends Base {}',
    { "a.ts": "export default class { fetch = () => {} }" },
  ],
  ["app", `${HONO}export default new Hono<Env>().basePath("/api").get("/", list);`],
  ["app", `${HONO}function createApp() { const app = new Hono(); return app; }\nexport default createApp();`],
  ["app", `${HONO}const api = new Hono();\nconst addRoutes = (app) => app;\nexport default addRoutes(api);`],
  ["app", `${HONO}const add = (app) => app;\nexport default add(add(new Hono()));`],
  ["app", `${HONO}function build(app = new Hono()) { return app; }\nexport default build();`],
  ["app", `${HONO}function build(this: void, app: Hono) { return app; }\nexport default build(new Hono());`],
  [
    "unknown",
    `${HONO}const app = new Hono();\nconst add = (app) => app;\nexport default add({ queue() {} });`,
  ],
  ["unknown", `${HONO}const app = new Hono();\nconst pick = ({ app }) => app;\nexport default pick(others);`],
  ["unknown", `${HONO}const pick = (first, app) => app;\nexport default pick(...others, new Hono());`],
  ["app", 'import { AutoRouter } from "itty-router";\nexport default AutoRouter();'],
  [
    "app",
    'import { McpAgent } from "agents/mcp";\nclass Mcp extends McpAgent {}\nexport default Mcp.serve("/mcp");',
  ],
  ["no-fetch", "export default { scheduled() {}, queue() {} };"],
  ["no-fetch", `${SENTRY}export default Sentry.withSentry(() => ({}), { queue() {} });`],
  ["no-fetch", `${ENTRYPOINT}export default class extends WorkerEntrypoint { static fetch() {} add() {} }`],
  ["service-worker", 'addEventListener("fetch", handle);'],
  ["service-worker", `${HONO}const app = new Hono();\napp.fire();`],
  ["no-default", "export const fetch = () => {};"],
  ["unparsable", "export default {"],
  ["unknown", "export default function (request) {}"],
  ["factory", 'import { Hono } from "another-package";\nexport default new Hono();'],
  ["factory", 'import { serve } from "a-framework";\nexport default serve({ fetch() {} });'],
  ["unknown", 'import base from "a-framework";\nexport default { ...base, scheduled() {} };'],
  ["object", "var worker = { fetch() {} };\nexport { worker as default };"],
  ["object", "let worker = { fetch() {} };\nworker.queue = consume;\nexport default worker;"],
  [
    "object",
    "var worker = { fetch() {} };\nfunction f() { var worker; worker = 1; }\nexport default worker;",
  ],
  ["app", `${HONO}var app = new Hono();\nvar index_default = app;\nexport { index_default as default };`],
  ...[
    "worker ||= other;",
    "function replace() { (worker as unknown) = other; }",
    "[worker] = others;",
    "({ worker = other } = others);",
    "({ main: worker } = others);",
    "for (worker of others);",
    "var worker = other;",
    "if (isDev) { var { worker } = others; }",
  ].map((assignment): [HandlerKind, string] => [
    "unknown",
    `var worker = { fetch() {} };\n${assignment}\nexport default worker;`,
  ]),
  ["unknown", "let worker = { fetch() {} };\nworker = replace(worker);\nexport default worker;"],
  ["unknown", `${HONO}export default new Hono().fetch;`],
  ["unknown", 'export { default } from "./a";', { "a.ts": 'export { default } from "./index";' }],
])("recognizes the kind %s in: %s", (kind, code, others = {}) => {
  write({ "index.ts": code, ...others });
  expect(recognizeHandler("index.ts", ".")).toBe(kind);
});
