/** How the main modules of Workers get their limiter, whatever they export. */
import { describe, expect, it } from "vitest";
import { editEntry } from "../../../cli/init/entry-edit.ts";

const OURS = 'import { withRateLimit } from "onecount";\nexport { KeyOwner } from "onecount";\n';

/** What is written, what it becomes, and in which file. */
const MODULES = {
  "an object": [
    "export default { fetch() {} };\n",
    `${OURS}\nexport default withRateLimit({ fetch() {} });\n`,
  ],
  "an object with a type": [
    "export default { fetch() {} } satisfies ExportedHandler<Env>;\n",
    `${OURS}\nexport default withRateLimit({ fetch() {} } satisfies ExportedHandler<Env>);\n`,
  ],
  "a router, and code without semicolons": [
    "import { Hono } from 'hono' // the router\n\nexport const app = new Hono()\nexport default app\n",
    "import { Hono } from 'hono' // the router\nimport { withRateLimit } from 'onecount'\nexport { KeyOwner } from 'onecount'\n\nexport const app = new Hono()\nexport default withRateLimit(app)\n",
  ],
  "a router with elements": [
    'import { page } from "./page";\nexport default page(<h1>Hello</h1>);\n',
    `import { page } from "./page";\n${OURS}export default withRateLimit(page(<h1>Hello</h1>));\n`,
    "index.tsx",
  ],
  "a wrapped handler with classes beside it": [
    'import { A } from "a";\nexport { Room } from "./room";\nexport default A.wrap((env) => ({ env }), { fetch() {} });\n',
    `import { A } from "a";\n${OURS}export { Room } from "./room";\nexport default withRateLimit(A.wrap((env) => ({ env }), { fetch() {} }));\n`,
  ],
  "a default by its name": [
    "const app = { fetch() {} };\nexport { app as default, other };\nconst other = 1;\n",
    `${OURS}\nconst app = { fetch() {} };\nexport { other };\nexport default withRateLimit(app);\nconst other = 1;\n`,
  ],
  "what another module exports": [
    'export { default, Room } from "./server";\n',
    `${OURS}\nimport site from "./server";\nexport { Room } from "./server";\nexport default withRateLimit(site);\n`,
  ],
  "comments that have to stand first": [
    "// @ts-check\n/** The shop. */\nexport default {};\n",
    `// @ts-check\n${OURS}\n/** The shop. */\nexport default withRateLimit({});\n`,
    "index.js",
  ],
  "a licence": [
    "/* Copyright */\n\n/** The shop. */\nexport default {};\n",
    `/* Copyright */\n\n${OURS}\n/** The shop. */\nexport default withRateLimit({});\n`,
  ],
  "a class": [
    'import { WorkerEntrypoint } from "cloudflare:workers";\n\nexport default class extends WorkerEntrypoint<Env> {\n  async fetch() {}\n}\n',
    `import { WorkerEntrypoint } from "cloudflare:workers";\n${OURS}
class Site extends WorkerEntrypoint<Env> {
  async fetch(_request: Request) {}
}

const limited = withRateLimit<Env>((request, env, ctx) => new Site(ctx, env).fetch(request));

export default class extends Site {
  override async fetch(request: Request<unknown, IncomingRequestCfProperties>) {
    return limited.fetch(request, this.env, this.ctx);
  }
}
`,
  ],
  "a class by its name": [
    "class Shop extends Base {\n  fetch(request) {}\n}\nexport default Shop;\n",
    `${OURS}
class Shop extends Base {
  fetch(request) {}
}
const limited = withRateLimit((request, env, ctx) => new Shop(ctx, env).fetch(request));

export default class extends Shop {
  async fetch(request) {
    return limited.fetch(request, this.env, this.ctx);
  }
}
`,
    "index.js",
  ],
} as const;

describe("a main module", () => {
  it.each(Object.entries(MODULES))("exports %s", (_what, [written, wanted, file = "index.ts"]) => {
    expect(editEntry(file, written, ["KeyOwner"], false)).toEqual({ text: wanted });
    expect(editEntry(file, wanted, ["KeyOwner"], false)).toEqual({ text: wanted });
  });

  it("has a limiter already, and gets the class alone", () => {
    const limited = 'import { rateLimiter } from "onecount/hono";\nexport default app;\n';
    const wanted =
      'import { rateLimiter } from "onecount/hono";\nexport { KeyOwner } from "onecount";\nexport default app;\n';
    expect(editEntry("index.ts", limited, ["KeyOwner"], false)).toEqual({ text: wanted });
  });

  it("that imports nothing but types of the package has no limiter yet", () => {
    const typed = 'import type { RateLimitEnv } from "onecount";\nexport default {};\n';
    const text = expect.stringContaining("export default withRateLimit({});");
    expect(editEntry("index.ts", typed, ["KeyOwner"], false)).toEqual({ text });
  });

  it("is the whole Worker of the package, and stays as it is", () => {
    const text = 'export * from "onecount/worker";\nexport { default } from "onecount/worker";\n';
    expect(editEntry("index.ts", text, ["KeyOwner", "RegionHub"], false)).toEqual({ text });
  });

  it.each([
    ["no default", "export const fetch = 1;", "no `export default`"],
    ["a function", "export default function () {}", "is a function"],
    ["code that cannot be read", "export default {", "Unexpected token"],
    ["a name that is needed", "const withRateLimit = 1;\nexport default {};", "a withRateLimit of its own"],
    ["a class for calls alone", "export default class { add() {} }", "without a fetch function"],
  ])("is left alone with %s", (_what, text, problem) => {
    expect(editEntry("index.ts", text, ["KeyOwner"], false)).toEqual({
      problem: expect.stringContaining(problem),
    });
  });
});
