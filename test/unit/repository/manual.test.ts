/** Checks that the links, paths and commands in the documentation exist, and that its samples are safe to copy. */

import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { describe, expect, it } from "vitest";
import { findDeadLinks, listPages, removeCodeBlocks } from "../../../scripts/markdown.ts";

const ROOT = fileURLToPath(new URL("../../..", import.meta.url));
const listFiles = (folder: string, extension: string): string[] =>
  readdirSync(join(ROOT, folder), { recursive: true, encoding: "utf8" })
    .filter((file) => file.endsWith(extension) && !/node_modules|\.wrangler/.test(file))
    .map((file) => join(folder, file).replaceAll("\\", "/"));
const read = (file: string): string => readFileSync(join(ROOT, file), "utf8");

const MANUAL = ["README.md", ...listFiles("docs", ".md")];
const PAGES = [...MANUAL, "CHANGELOG.md", "CONTRIBUTING.md", "SECURITY.md", ...listFiles("examples", ".md")];

it.each(listPages(ROOT))("%s has no dead link", (page) => {
  expect(findDeadLinks(ROOT, page)).toEqual([]);
});

describe.each(PAGES)("%s", (page) => {
  const text = removeCodeBlocks(read(page));

  it("names files, folders and commands that exist", () => {
    const { scripts } = JSON.parse(read("package.json")) as { scripts: Record<string, string> };
    const commands = Array.from(read(page).matchAll(/\bnpm run (?:-s )?([\w-]+)/g), ([, name = ""]) => name);
    const exampleScripts = page.startsWith("examples/") ? ["check", "types", "deploy"] : [];
    expect(commands.filter((name) => !(name in scripts) && !exampleScripts.includes(name))).toEqual([]);
    const topFolders =
      "worker|coordinator|shared|loadtest|simulation|test|cli|scripts|examples|docs|platform|client|schema|plugins|presets";
    const paths = text.matchAll(new RegExp(`\`((?:${topFolders})/[\\w./-]*)\``, "g"));
    const named = Array.from(paths, ([, path = ""]) => path);
    // The testing guide names files in the reader's own project.
    const missing = named.filter(
      (path) => !existsSync(join(ROOT, path)) && page !== "docs/guides/testing.md",
    );
    expect(missing).toEqual([]);
  });
});

it("no shell sample has a trailing comment, which zsh would pass as arguments", () => {
  const commented = PAGES.flatMap((page) =>
    Array.from(read(page).matchAll(/^```sh\n(.*?)^```$/gms), ([, code = ""]) => code.split("\n"))
      .flat()
      .filter((line) => / # /.test(line)),
  );
  expect(commented).toEqual([]);
});

describe("the configurations and guides that users copy", () => {
  const configurations = [
    "wrangler.toml",
    ...listFiles("examples", "wrangler.toml"),
    ...listFiles("cli", "wrangler.toml"),
  ].map((file) => [file, read(file)] as const);
  const samples = PAGES.flatMap((page) =>
    Array.from(
      read(page).matchAll(/^```(?:toml|jsonc?)\n(.*?)^```$/gms),
      ([, code = ""]) => [page, code] as const,
    ),
  );

  it("turn off invocation logs, which contain clients' IP addresses", () => {
    const withLogging = [...configurations, ...samples].filter(([, text]) => text.includes("observability"));
    expect(withLogging.map(([source]) => source)).toEqual(["wrangler.toml", "docs/operations/monitoring.md"]);
    for (const [, text] of withLogging) {
      expect(text).toMatch(/^invocation_logs = false$/m);
    }
  });
});

describe("the source code", () => {
  const CODE = [
    "worker",
    "coordinator",
    "platform",
    "plugins",
    "presets",
    "shared",
    "loadtest",
    "simulation",
    "test",
    "cli",
    "client",
    "scripts",
    "examples",
  ]
    .filter((folder) => existsSync(join(ROOT, folder)))
    .flatMap((folder) => [
      ...listFiles(folder, ".ts"),
      ...listFiles(folder, ".js"),
      ...listFiles(folder, ".toml"),
    ]);

  it("refers only to documentation pages that exist", () => {
    const dead = CODE.flatMap((file) =>
      Array.from(read(file).matchAll(/(?<![\w./])docs\/[\w/-]+\.\w+/g), ([page]) => page)
        .filter((page) => !existsSync(join(ROOT, page)))
        .map((page) => `${file}: ${page}`),
    );
    expect(dead).toEqual([]);
  });
});
