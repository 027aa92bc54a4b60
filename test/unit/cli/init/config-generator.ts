/** Generates Wrangler configurations in random mixtures of styles, with many comments. */
import * as fc from "fast-check";
import { drawBelow, seededRandom } from "../../../../simulation/tools/random.ts";

type Table = Record<string, unknown>;
const isTable = (value: unknown): value is Table =>
  typeof value === "object" && value !== null && !Array.isArray(value);

const omitUndefined = (table: Table): Table =>
  Object.fromEntries(Object.entries(table).filter(([, value]) => value !== undefined));
const maybe = <T>(value: fc.Arbitrary<T>) => fc.option(value, { nil: undefined });

const vars = fc.dictionary(
  fc.constantFrom("STAGE", "A-B", "with space", "RULES_OF"),
  fc.constantFrom("x", "#//", 1),
  {
    maxKeys: 3,
  },
);
const migrations = fc.constantFrom(
  [{ tag: "v1", new_sqlite_classes: ["Room"] }],
  [
    { tag: "first", new_classes: ["Room"] },
    { tag: "second", renamed_classes: [{ from: "Room", to: "Lobby" }] },
  ],
);
const exported = fc.constantFrom({ Room: { type: "durable-object", storage: "sqlite" } }, {});
const assets = fc.constantFrom(
  { directory: "./public" },
  { directory: "./public", run_worker_first: ["/api/*"] },
  { directory: "./public", run_worker_first: true },
  { directory: "./public", run_worker_first: false },
  { not_found_handling: "single-page-application" },
);
const environment = fc
  .record({ name: fc.constant("x"), vars: maybe(vars), assets: maybe(assets) })
  .map(omitUndefined);

/** Valid Wrangler configurations, from a single Worker to one with several environments. */
export const configs = fc
  .record({
    name: fc.constant("shop"),
    main: maybe(fc.constant("src/index.ts")),
    compatibility_date: fc.constantFrom("2023-03-01", "2024-09-23", "2026-10-06"),
    compatibility_flags: maybe(
      fc.constantFrom([], ["nodejs_compat"], ["nodejs_compat", "disable_ctx_exports"]),
    ),
    vars: maybe(vars),
    assets: maybe(assets),
    objects: fc.oneof(
      migrations.map((value) => ({ migrations: value })),
      exported.map((value) => ({ exports: value })),
      fc.constant({}),
    ),
    secrets: maybe(fc.constant({ required: ["TOKEN"] })),
    env: maybe(fc.dictionary(fc.constantFrom("staging", "pre.view"), environment, { maxKeys: 2 })),
    previews: maybe(fc.record({ vars: maybe(vars) }).map(omitUndefined)),
  })
  .map(({ objects, ...config }) => omitUndefined({ ...config, ...objects }));

/** A source of formatting choices. `pick` returns a random one of its arguments. */
export interface Style {
  readonly pick: <T>(...choices: readonly T[]) => T;
  /** Returns a unique comment text that names its key. */
  readonly comment: (key: string) => string;
}

/** Uses a seed, because `fc.gen` is many times slower for the hundreds of choices in one file. */
export function createStyle(seed: number): Style {
  const random = seededRandom(seed);
  let comments = 0;
  return {
    pick: (...choices) => choices[drawBelow(random, choices.length)] as (typeof choices)[number],
    comment: (key) => `note ${++comments} on ${JSON.stringify(key)}`,
  };
}

/** Picks the blank line or comment above an entry, and the text at the end of its line. */
function pickComments(style: Style, mark: string, key: string, indent: string): readonly [string, string] {
  const above = style.pick("", "", "\n", `${indent}${mark} above ${style.comment(key)}\n`);
  return [above, style.pick("", "", " ", ` ${mark} beside ${style.comment(key)}`)];
}

export function writeJsonc(config: Table, style: Style): string {
  const step = style.pick("  ", "\t", "    ");
  const formatName = (container: unknown, key: string): string =>
    Array.isArray(container) ? "" : JSON.stringify(key) + style.pick(": ", ":", " : ");
  const pickBlockComment = (key: string): string => style.pick("", "", ` /* ${style.comment(key)} */ `);
  const formatInline = (value: unknown): string => {
    if (!isTable(value) && !Array.isArray(value)) {
      return JSON.stringify(value);
    }
    const [open, close] = Array.isArray(value) ? "[]" : "{}";
    const items = Object.entries(value).map(
      ([key, item]) => formatName(value, key) + formatInline(item) + pickBlockComment(key),
    );
    const end = items.length === 0 ? pickBlockComment("none") : style.pick("", " ", ",", ", ");
    return open + style.pick("", " ") + items.join(style.pick(",", ", ")) + end + close;
  };
  const formatMultiline = (value: unknown, indent: string): string => {
    const isContainer = isTable(value) || Array.isArray(value);
    if (!isContainer || (indent !== "" && style.pick(true, false))) {
      return formatInline(value);
    }
    const [open, close] = Array.isArray(value) ? "[]" : "{}";
    const inner = indent + step;
    const entries = Object.entries(value);
    const lines = entries.map(([key, item], index) => {
      const [above, beside] = pickComments(style, "//", key, inner);
      const comma = index < entries.length - 1 ? "," : style.pick("", ",");
      return `${above}${inner}${formatName(value, key)}${formatMultiline(item, inner)}${comma}${beside}\n`;
    });
    return `${open}${style.pick("", ` // ${style.comment("what is in it")}`)}\n${lines.join("")}${indent}${close}`;
  };
  return (
    style.pick("", "// a heading\n") + formatMultiline(config, "") + style.pick("", "\n", "\n// the end\n")
  );
}

export function writeToml(config: Table, style: Style): string {
  const formatKey = (key: string): string =>
    /^[\w-]+$/.test(key) ? style.pick(key, `"${key}"`) : `"${key}"`;
  const formatInline = (value: unknown): string => {
    if (Array.isArray(value)) {
      if (value.length > 0 && style.pick(true, false, false)) {
        return `[\n${value.map((item) => `  ${formatInline(item)}, # ${style.comment("item")}\n`).join("")}]`;
      }
      return `[${style.pick("", " ")}${value.map(formatInline).join(", ")}${style.pick("", " ")}]`;
    }
    if (!isTable(value)) {
      return JSON.stringify(value);
    }
    const items = Object.entries(value).map(([key, item]) => `${formatKey(key)} = ${formatOneLine(item)}`);
    return items.length === 0 ? "{}" : `{ ${items.join(", ")} }`;
  };
  /** TOML allows no line break inside an inline table. */
  const formatOneLine = (value: unknown): string =>
    Array.isArray(value) ? `[${value.map(formatOneLine).join(", ")}]` : formatInline(value);
  const formatTable = (entries: Table, path: readonly string[]): string => {
    const own: string[] = [];
    const below: string[] = [];
    const add = (keys: readonly string[], value: unknown): void => {
      const fullPath = [...path, ...keys];
      const name = keys.map(formatKey).join(".");
      const [above, beside] = pickComments(style, "#", keys.at(-1) ?? "", "");
      const isList = Array.isArray(value) && value.length > 0 && value.every(isTable);
      const form = isTable(value) || isList ? style.pick("header", "header", "inline", "dotted") : "inline";
      const header = fullPath.map(formatKey).join(".");
      if (form === "header" && isList && keys.length === 1) {
        for (const item of value) {
          below.push(`${above}[[${header}]]${beside}\n${formatTable(item, fullPath)}`);
        }
      } else if (form === "header" && isTable(value) && keys.length === 1) {
        below.push(`${above}[${header}]${beside}\n${formatTable(value, fullPath)}`);
      } else if (form === "dotted" && isTable(value) && Object.keys(value).length > 0) {
        for (const [key, item] of Object.entries(value)) {
          add([...keys, key], item);
        }
      } else {
        own.push(`${above}${name}${style.pick(" = ", "=")}${formatInline(value)}${beside}\n`);
      }
    };
    for (const [key, value] of Object.entries(entries)) {
      add([key], value);
    }
    return own.join("") + style.pick("", "\n") + below.join(style.pick("", "\n"));
  };
  return (
    style.pick("", "# a heading\n\n") + formatTable(config, []) + style.pick("", "\n# the end\n", "# the end")
  );
}
