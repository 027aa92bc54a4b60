/**
 * A program written for each released commit compiles and behaves the same with today's packed package. Each program is also
 * compiled with its own release, which shows that it was valid there.
 */
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { describe, expect, it } from "vitest";
import {
  NO_HISTORY,
  OLDER_RELEASE,
  RELEASE,
  RELEASE_0_1,
  RELEASE_0_4,
  RELEASE_0_5,
  RELEASE_0_6,
  RELEASE_0_7,
  RELEASE_0_8,
  RELEASE_0_9,
  releasedSource,
} from "../../loadtest/tools/released.ts";
import { runWorkers } from "../cluster/workers.ts";
import { isFull } from "../length.ts";
import { importFromSource, RELEASE_0_2, SOURCE_0_2 } from "../release-0.2.ts";
import { type Compiler, compileWith, createStrictProject } from "./compile.ts";
import { ROOT } from "./tools.ts";

if (releasedSource() === undefined) {
  console.warn(NO_HISTORY);
}

const COMPILERS: readonly Compiler[] = isFull ? ["typescript", "typescript-api"] : ["typescript"];

/** What each program returns at /special. */
const SPECIAL = {
  [OLDER_RELEASE]: [true, false, true],
  [RELEASE]: ["gold", "gold"],
  [RELEASE_0_1]: ["special", 100, true, false],
  [RELEASE_0_2]: {
    counting: [
      "true 7/10 -",
      "true 16/20 -",
      "true 6/10 -",
      "true 2/3 -",
      "true 9/10 -",
      ["tokens", "owner", 0, [9, 5]],
      "too-large",
      "invalid-argument",
      "invalid-argument",
    ],
    adjustments: ["true 2/10 -", false, true, "true 9/15 -", "true 9/15 -"],
    commands: [true, [["code", "support"]], true, "true 9/9 -", [[9, "forever"]], "true 5/5 -"],
    reservations: ["true 600/1000 -", true, false, "true 899/1000 -", false, true, 0],
    adapters: [true, false, true, "auth", { success: true }, { success: false }],
    binding: [
      [true, "owner", 6, "number"],
      true,
      true,
      [4, true],
      [false, "blocked", "number"],
      [[0, null]],
      3,
      5,
      2,
      true,
    ],
    http: [[true, true, 1, "owner", "owner"], [false, "limit"], 10, true, "admitted", 404],
    middlewares: [[20, 19], [15, 13], "denied by plain", [200, 429], "true 3/5 -", 6, 8, 7, [true, false]],
    observed: true,
  },
  [RELEASE_0_4]: ["true keyed 4 true 1 4", "true keyed 4 true 1 4", "0 left", "429", "0 left"],
  [RELEASE_0_5]: [
    "ok",
    "true 1 15d",
    "ok",
    "true 0 30d",
    "ok",
    "429",
    "true 1 15d",
    "true 0 30d",
    "false 0 15d",
  ],
  [RELEASE_0_6]: {
    ownRules: 2,
    firstRequest: ["true 1 720h", "true 0 720h", "false 0 720h"],
    byHash: [false, true, 6, 9],
    binding: [[true, 7, 6], [true, 9, 7], false],
    usage: [0, "complete"],
  },
  [RELEASE_0_7]: { call: [9, 6], siteWide: ["blocked", 1, true, true], client: ["ok", "denied by remote"] },
  [RELEASE_0_8]: { refund: [6, 9], textCost: 6, batch: 4 },
  [RELEASE_0_9]: { severalValues: ["denied", 4], logins: [200, 401, 401, 429], error: "invalid-argument" },
};

/** The headers of each request, and the response under a limit of 4. */
const listExchanges = (rule: string): readonly (readonly [Record<string, string>, string])[] => [
  [{ "x-user": "a", "x-cost": "3" }, "200 ok"],
  [{ "x-user": "a" }, "200 ok"],
  [{ "x-user": "a" }, `429 denied by ${rule}`],
  [{ "x-user": "a", "x-skip": "1" }, "200 ok"],
  [{ "x-user": "b" }, "200 ok"],
];

const createProject = (name: string, code: string, compilerOptions?: object): string =>
  createStrictProject(`programs/${name}`, code, compilerOptions);

/** Maps the package's entries to the source files of a release. */
async function readEntries(source: string): Promise<Record<string, string>> {
  const list = join(source, existsSync(join(source, "package")) ? "package" : "scripts", "entries.ts");
  const { ENTRIES } = await import(/* @vite-ignore */ pathToFileURL(list).href);
  return Object.fromEntries(
    Object.entries<string>(ENTRIES).map(([name, file]) => [
      name === "index" ? "onecount" : `onecount/${name}`,
      join(source, file),
    ]),
  );
}

/** Compiles code against the source of a release, and returns the errors in that code. */
async function compileWithRelease(name: string, code: string, source: string): Promise<readonly string[]> {
  const entries = Object.entries(await readEntries(source));
  const paths = Object.fromEntries(entries.map(([entry, file]) => [entry, [file]]));
  const folder = createProject(name, code, { paths, allowImportingTsExtensions: true });
  // The release's own files need its compiler options, so their errors are ignored.
  return compileWith("typescript", folder, [folder])
    .split("\n")
    .filter((line) => /^\S/.test(line) && !line.includes(".wrangler/released"));
}

async function expectBehavior(folder: string, special: unknown): Promise<void> {
  const main = JSON.stringify(join(folder, "src/index.ts"));
  const code = `export * from ${main};\nexport { default } from ${main};\n`;
  const variables = {
    RULES: [{ name: "calls", limit: 3, window: "1h", threshold: 1 }],
    ADMIN_TOKEN: "0123456789abcdef0123456789abcdef",
  };
  const { urls, stop } = await runWorkers({ site: { code, variables } });
  try {
    for (const rule of ["plain", "hono", "itty"]) {
      for (const [headers, expected] of listExchanges(rule)) {
        const response = await fetch(`${urls.site}/${rule}`, { headers });
        expect(`${response.status} ${await response.text()}`, `${rule} ${JSON.stringify(headers)}`).toBe(
          expected,
        );
      }
    }
    expect(await (await fetch(`${urls.site}/special`)).json()).toEqual(special);
  } finally {
    await stop();
  }
}

describe.each(Object.entries(SPECIAL))("the program for %s", (release, special) => {
  const code = readFileSync(join(ROOT, "test/package/programs", `${release}.ts`), "utf8");
  const source = releasedSource(release);

  it.each(COMPILERS)("compiles with today's package and %s", (compiler) => {
    const folder = createProject(release, code);
    expect(compileWith(compiler, folder, [folder])).toBe("");
  });

  it("runs with today's package", () => expectBehavior(createProject(release, code), special));

  it.skipIf(!isFull || source === undefined)("compiles with its own release", async () => {
    expect(await compileWithRelease(`${release}-own`, code, source ?? "")).toEqual([]);
  });
});

it
  .skipIf(!isFull || SOURCE_0_2 === undefined)
  .each([RELEASE_0_2, RELEASE_0_4, RELEASE_0_5, RELEASE_0_6, RELEASE_0_7, RELEASE_0_8, RELEASE_0_9] as const)(
  "the program for %s runs with its own release",
  (release) => {
    const program = readFileSync(join(ROOT, "test/package/programs", `${release}.ts`), "utf8");
    // `onecount/site` includes the dashboard's page, which only a built package has.
    const code = program.replace('"onecount/site"', '"onecount/core"');
    const folder = createProject(`${release}-own-run`, importFromSource(releasedSource(release) ?? "", code));
    return expectBehavior(folder, SPECIAL[release]);
  },
);

/** These cannot compile again without breaking programs for a346ff38. The upgrade guide gives the same fixes. */
describe("code for an earlier release that needs an edit", () => {
  const PRELUDE = `
    import { Hono } from "hono";
    import type { Options } from "onecount";
    import "onecount/hono";
    declare const options: Required<Options>;
    declare const request: Request;
    declare const body: never;
    declare const parsed: unknown;
    const app = new Hono<{ Variables: { rateLimit: { limit: string } } }>();
  `;
  const EDITS = [
    [RELEASE, "options.costOf?.(request);", "await options.costOf?.(request, body);"],
    [
      RELEASE,
      'app.get("/", (c) => c.text(c.var.rateLimit.limit.trim()));',
      'app.get("/", (c) => c.text(c.get("rateLimit").limit.trim()));',
    ],
    [
      RELEASE,
      '(await options.keyOf?.(request, "api", body))?.trim();',
      'const key = await options.keyOf?.(request, "api", body); if (typeof key === "string") key.trim();',
    ],
    [OLDER_RELEASE, 'options.keyOf?.(request, "api");', 'await options.keyOf?.(request, "api", body);'],
    [OLDER_RELEASE, "options.skip?.(request);", "await options.skip?.(request, body);"],
    [
      OLDER_RELEASE,
      "({ rules: parsed }) satisfies Options;",
      '({ rules: parsed as Options["rules"] }) satisfies Options;',
    ],
  ] as const;

  it.skipIf(!isFull || releasedSource() === undefined).each([RELEASE, OLDER_RELEASE])(
    "compiles unchanged with release %s",
    async (release) => {
      const lines = EDITS.filter(([from]) => from === release).map(([, before]) => before);
      expect(
        await compileWithRelease(
          `${release}-edits`,
          PRELUDE + lines.join("\n"),
          releasedSource(release) ?? "",
        ),
      ).toEqual([]);
    },
  );

  it("is a type error with today's package, and compiles after the edit", () => {
    const lines = EDITS.map(([, before, after]) => `// @ts-expect-error\n${before}\n${after}`);
    const folder = createProject("edits", PRELUDE + lines.join("\n"));
    expect(compileWith("typescript", folder, [folder])).toBe("");
  });
});

/** Programs for 0.3.0 read the newer fields as required, so they cannot become optional. */
it("results with only the fields of 0.2.0 compile with the upgrade guide's assertions", () => {
  const code = `
    import type { MessageDecision } from "onecount";
    import type { Adjusted, Admitted, Denied, ImportFailure, Quota, Turn, Used } from "onecount/client";
    const quota = { rule: "api", limit: 5, remaining: 0, resetAtMs: 0 };
    quota as Quota;
    ({ ...quota, kind: "admitted", how: "owner" }) as Admitted;
    ({ ...quota, kind: "admitted", how: "owner", receipt: "r" }) as Turn;
    ({ ...quota, kind: "denied", how: "owner", retryAfterSeconds: 3 }) as Denied;
    ({ ...quota, kind: "adjusted", isDuplicate: true }) as Adjusted;
    ({ key: "k", from: "2027-01", admitted: 0, denied: 0 }) as Used;
    ({ admitted: true, how: "owner", rule: "chat", limit: 5 }) as MessageDecision;
    declare const failure: ImportFailure;
    ({ blocks: [], overrides: [] })[failure.list as "blocks" | "overrides"];
  `;
  const folder = createProject("assertions", code);
  expect(compileWith("typescript", folder, [folder])).toBe("");
});

it("match.not accepts a list, and code for 0.3.0 still reads its fields", () => {
  const code = `
    import { createLimiter, type RuleDefinition, type RuleOption } from "onecount";
    createLimiter({ rules: { api: { limit: 5, window: "1m", match: { not: [{ path: "/a" }, { methods: ["GET"] }] } } } });
    export const option: RuleOption = { match: { not: [{ path: "/a" }] } };
    export const read = ({ match }: RuleDefinition) => [match && match.not?.path, option.match && option.match.not?.path];
  `;
  const folder = createProject("exceptions", code);
  expect(compileWith("typescript", folder, [folder])).toBe("");
});
