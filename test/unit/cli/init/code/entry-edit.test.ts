/** `editEntry` adds the limiter to a Worker's main module, for each form of default export. */
import { describe, expect, it } from "vitest";
import { editEntry } from "../../../../../cli/init/code/entry-edit.ts";

const IMPORT = 'import { createLimiter } from "onecount/core";\n';
const SETUP = '\nexport { KeyOwner } from "onecount/core";\n\nconst limiter = createLimiter();\n';
const PREAMBLE = `${IMPORT}${SETUP}`;

/** The original text, the expected text, and optionally the file name. */
const MODULES = {
  "an object": [
    "export default { fetch() {} };\n",
    `${PREAMBLE}\nexport default limiter.protect({ fetch() {} });\n`,
  ],
  "an object with a type": [
    "export default { fetch() {} } satisfies ExportedHandler<Env>;\n",
    `${PREAMBLE}\nexport default limiter.protect({ fetch() {} } satisfies ExportedHandler<Env>);\n`,
  ],
  "a router, and code without semicolons": [
    "import { Hono } from 'hono' // the router\n\nexport const app = new Hono()\nexport default app\n",
    "import { Hono } from 'hono' // the router\nimport { createLimiter } from 'onecount/core'\n\nexport { KeyOwner } from 'onecount/core'\n\nconst limiter = createLimiter()\n\nexport const app = new Hono()\nexport default limiter.protect(app)\n",
  ],
  JSX: [
    'import { page } from "./page";\nexport default page(<h1>Hello</h1>);\n',
    `${IMPORT}import { page } from "./page";\n${SETUP}export default limiter.protect(page(<h1>Hello</h1>));\n`,
    "index.tsx",
  ],
  "a wrapped handler with classes beside it": [
    'import { A } from "a";\nexport { Room } from "./room";\nexport default A.wrap((env) => ({ env }), { fetch() {} });\n',
    `import { A } from "a";\n${PREAMBLE}export { Room } from "./room";\nexport default limiter.protect(A.wrap((env) => ({ env }), { fetch() {} }));\n`,
  ],
  "a default export in an export list": [
    "const app = { fetch() {} };\nexport { app as default, other };\nconst other = 1;\n",
    `${PREAMBLE}\nconst app = { fetch() {} };\nexport { other };\nconst other = 1;\n\nexport default limiter.protect(app);\n`,
  ],
  "a re-exported default": [
    'export { default, Room } from "./server";\n',
    `${IMPORT}import handler from "./server";\n${SETUP}\nexport { Room } from "./server";\n\nexport default limiter.protect(handler);\n`,
  ],
  "an import for its side effects, which stays first": [
    'import "./polyfill";\nimport app from "./app";\n\nexport default app;\n',
    `import "./polyfill";\n${IMPORT}import app from "./app";\n${SETUP}\nexport default limiter.protect(app);\n`,
  ],
  "a comment that belongs to the first import": [
    '// @ts-expect-error\nimport app from "./app";\n\nexport default app;\n',
    `${IMPORT}// @ts-expect-error\nimport app from "./app";\n${SETUP}\nexport default limiter.protect(app);\n`,
  ],
  "leading comments that must stay first": [
    "// @ts-check\n/** The shop. */\nexport default {};\n",
    `// @ts-check\n${PREAMBLE}\n/** The shop. */\nexport default limiter.protect({});\n`,
    "index.js",
  ],
  "a licence": [
    "/* Copyright */\n\n/** The shop. */\nexport default {};\n",
    `/* Copyright */\n\n${PREAMBLE}\n/** The shop. */\nexport default limiter.protect({});\n`,
  ],
  "an anonymous class": [
    "export default class extends Base {\n  fetch() {}\n}\n",
    `${PREAMBLE}\nconst worker = class extends Base {\n  fetch() {}\n};\n\nexport default limiter.protect(worker);\n`,
  ],
  "a named class that the module uses": [
    "export default class Api extends Base {\n  fetch() {}\n}\nexport type App = Api;\n",
    `${PREAMBLE}\nclass Api extends Base {\n  fetch() {}\n}\n\nexport default limiter.protect(Api);\nexport type App = Api;\n`,
  ],
  "a class that is also exported by name": [
    "export class Api extends Base {}\nexport default Api;\n",
    `${PREAMBLE}\nexport class Api extends Base {}\nexport default limiter.protect(Api);\n`,
  ],
  "the export on the same line as the last import": [
    'import { app } from "./app"; export default {\n  fetch: app.fetch,\n};\n',
    `${IMPORT}import { app } from "./app";\n${SETUP} export default limiter.protect({\n  fetch: app.fetch,\n});\n`,
  ],
} as const;

const edit = (file: string, text: string, needsWrapping: boolean, classes = ["KeyOwner"]) =>
  editEntry(file, text, { classes, needsWrapping, from: "onecount/core" });

describe("a main module", () => {
  it.each(Object.entries(MODULES))(
    "is wrapped, and a second edit changes nothing: %s",
    (_what, [original, expected, file = "index.ts"]) => {
      expect(edit(file, original, true)).toEqual({ text: expected });
      expect(edit(file, expected, false)).toEqual({ text: expected });
    },
  );

  it.each([
    'export * from "onecount/worker";\nexport { default } from "onecount/worker";\n',
    'import { createKeyOwner } from "onecount/core";\nexport const KeyOwner = createKeyOwner([]);\n',
  ])("that exports the class is unchanged: %s", (text) => {
    expect(edit("index.ts", text, false)).toEqual({ text });
  });

  it("gets no RegionHub whose plugins would have to be guessed", () => {
    const text =
      'import { createKeyOwner } from "onecount/core";\nexport class KeyOwner extends createKeyOwner([usage]) {}\n';
    expect(edit("index.ts", text, false, ["KeyOwner", "RegionHub"])).toEqual({
      problem: expect.stringContaining("createRegionHub"),
    });
  });
});
