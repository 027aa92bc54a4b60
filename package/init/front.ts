/**
 * A Worker in front of a site whose own main module a build writes, or which is not in JavaScript: a service binding leads
 * from it to the site.
 */
import { basename, dirname, join } from "node:path";
import { isTable } from "../../shared/rules/rule-schema.ts";
import type { Source } from "../check/source.ts";
import { wranglerVersion } from "../cli/wrangler-place.ts";
import type { Table } from "../replay/rules.ts";
import type { ConfigChange } from "./config-change.ts";
import { configChanges, PLAIN } from "./config-plan.ts";
import { editConfig } from "./edit-config.ts";
import { mainsOf } from "./entries.ts";
import { type FileChange, textOf } from "./files.ts";
import type { FirstRule } from "./first-rule.ts";

const FOLDER = "limiter";

/** From this compatibility date on a Worker finds its own objects by itself. */
const DATE = "2026-01-01";

const MAIN = ['export * from "onecount/worker";', 'export { default } from "onecount/worker";', ""].join(
  "\n",
);

/** Folders that builds write into. */
const BUILT = /(?:^|\/)(?:\.[\w-]+|dist|build|out|target)\//;

/** Whether nobody should change the main module by hand: a build writes it, or it is in another language. */
export function isBuilt({ file, config }: Source): boolean {
  const mains = mainsOf(config);
  if (mains.some(({ main }) => BUILT.test(main) || /\.(?:py|rs|wasm)$/.test(main))) return true;
  // Some frameworks name it only in the configuration that they make of this one.
  const manifest = textOf(join(dirname(file), "package.json")) ?? "";
  return mains.length === 0 && config.assets === undefined && /"build"\s*:/.test(manifest);
}

export interface Front {
  readonly config: string;
  readonly changes: readonly FileChange[];
}

export function frontOf(
  { file, format, config }: Source,
  rule: FirstRule,
  proposed?: readonly Table[],
): Front {
  const folder = join(dirname(file), FOLDER);
  const front = join(folder, basename(file));
  // The author may have changed it since.
  if (textOf(front) !== undefined) return { config: front, changes: [] };
  const name = typeof config.name === "string" ? config.name : "site";
  const own = {
    name: `${name}-${FOLDER}`,
    main: "index.js",
    compatibility_date: DATE,
    services: [{ binding: "ORIGIN", service: name }],
    ...(isTable(config.env) && { env: environments(name, config.env) }),
  };
  const changes: readonly ConfigChange[] = [
    ...Object.entries(own).map(([key, value]) => ({ at: [key], value })),
    ...configChanges(own, rule, { ...PLAIN, proposed, wrangler: wranglerVersion(dirname(file)) }),
  ];
  const text = editConfig(format === "json" ? "{}" : "", format, changes) ?? "";
  return {
    config: front,
    changes: [
      { file: front, before: undefined, after: text.endsWith("\n") ? text : `${text}\n` },
      { file: join(folder, "index.js"), before: undefined, after: MAIN },
    ],
  };
}

/** Each environment of the site has a Worker of its own, whose name Wrangler makes so unless it has one. */
const environments = (name: string, env: Readonly<Record<string, unknown>>): Record<string, unknown> =>
  Object.fromEntries(
    Object.entries(env).map(([key, own]) => {
      const service = isTable(own) && typeof own.name === "string" ? own.name : `${name}-${key}`;
      return [key, { services: [{ binding: "ORIGIN", service }] }];
    }),
  );
