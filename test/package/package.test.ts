/** The contents and dependencies of the packed package, and the basic output of its CLI. */

import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, inject, it } from "vitest";
import { findDeadLinks, isContributorPage, listPages } from "../../scripts/markdown.ts";
import { createProject, listTargets, onecount, ROOT, run } from "./tools.ts";

const getPackageFolder = (): string => join(inject("projects"), "node_modules/onecount");
const files = (): string[] =>
  readdirSync(getPackageFolder(), { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => join(entry.parentPath, entry.name).slice(getPackageFolder().length + 1));

describe("the package", () => {
  it("contains the build output and the documentation, and no TypeScript except declarations and examples", () => {
    const others = files().filter((file) => !/^dist\/.*\.(js|js\.map|d\.ts)$|^(docs|examples)\//.test(file));
    expect(others.toSorted()).toEqual([
      "CHANGELOG.md",
      "LICENSE",
      "README.md",
      "SECURITY.md",
      "dist/LICENSES.txt",
      ...["cluster.json", "icon.svg", "index.html", "page.css"].map((file) => `dist/page/${file}`),
      "dist/sbom.cdx.json",
      "loadtest/k6/rate-limit.js",
      "package.json",
      "schema/openapi.json",
      "schema/rules.schema.json",
    ]);
    // The dashboard's script runs only in browsers, and needs no source map.
    const scripts = files().filter((file) => /^dist\/(?!page\/).*\.js$/.test(file));
    for (const script of scripts) {
      expect(files()).toContain(`${script}.map`);
    }
    const hasText = (name: string) =>
      "sourcesContent" in JSON.parse(readFileSync(join(getPackageFolder(), name), "utf8"));
    expect(["dist/hono.js.map", "dist/cli.js.map"].map(hasText)).toEqual([true, false]);
  });

  it("has every page except those for contributors, and every link resolves inside the package", () => {
    const pages = files().filter((file) => file.endsWith(".md"));
    const forUsers = listPages(ROOT).filter((page) => !isContributorPage(page));
    expect(pages.toSorted()).toEqual(forUsers.toSorted());
    expect(pages.flatMap((page) => findDeadLinks(getPackageFolder(), page))).toEqual([]);
  });

  it("leaves out the secrets and packages of an example that has been run", async () => {
    const local = [".dev.vars", ".env", ".wrangler/state/db", "node_modules/a/index.js", "package-lock.json"];
    const { name, version, files } = JSON.parse(
      readFileSync(join(getPackageFolder(), "package.json"), "utf8"),
    );
    const folder = createProject("packed-example", {
      "package.json": JSON.stringify({ name, version, files }),
      ...Object.fromEntries(["README.md", ...local].map((file) => [`examples/plain/${file}`, "text"])),
    });
    const [packed] = JSON.parse((await run(folder, "npm", "pack", "--dry-run", "--json")).stdout);
    expect(packed.files).toMatchObject([{ path: "examples/plain/README.md" }, { path: "package.json" }]);
  });

  it("has the version of the changelog's first entry", () => {
    const read = (file: string): string => readFileSync(join(getPackageFolder(), file), "utf8");
    expect(/^## (\d\S+)/m.exec(read("CHANGELOG.md"))?.[1]).toBe(JSON.parse(read("package.json")).version);
  });

  it("installs no dependencies, and includes the licenses of the bundled packages", () => {
    const names = readdirSync(join(inject("projects"), "node_modules"));
    expect(names).not.toContain("valibot");
    const licenses = readFileSync(join(getPackageFolder(), "dist/LICENSES.txt"), "utf8");
    for (const bundled of ["valibot", "msgpackr", "itty-router"]) {
      expect(licenses).toContain(`${bundled}\n\n`);
    }
    expect(licenses).not.toContain("fast-check");
  });

  it.each(["valibot", "msgpackr", "preact", "@babel/parser"])(
    "gives the version of the bundled %s",
    (name) => {
      const readJson = (...path: string[]) => JSON.parse(readFileSync(join(...path), "utf8"));
      const { version } = readJson(ROOT, "package-lock.json").packages[`node_modules/${name}`];
      const purl = `pkg:npm/${name.replace("@", "%40")}@${version}`;
      expect(readJson(getPackageFolder(), "dist/sbom.cdx.json").components).toContainEqual({
        type: "library",
        name,
        version,
        purl,
      });
    },
  );

  it("imports only its own files, cloudflare:workers and Node's built-in modules", () => {
    const imported = files()
      .filter((file) => file.startsWith("dist/") && file.endsWith(".js"))
      .flatMap((file) =>
        Array.from(
          readFileSync(join(getPackageFolder(), file), "utf8").matchAll(
            /(?:^|[;}])(?:import|export)(?:[^;"=(]*from)? ?"([^"]+)"/gm,
          ),
          ([, target = ""]) => target.replace(/^\.\/.*/, "itself").replace(/^node:.*/, "Node"),
        ),
      );
    expect(Array.from(new Set(imported)).toSorted()).toEqual([
      "#workers",
      "Node",
      "cloudflare:workers",
      "itself",
    ]);
  });

  it("has a file for each of its exports and binaries", () => {
    const { exports, bin: bins } = JSON.parse(readFileSync(join(getPackageFolder(), "package.json"), "utf8"));
    const targets = listTargets([exports, bins]);
    for (const target of targets) {
      expect([...files(), "."]).toContain(join(target));
    }
  });
});

describe("the CLI", () => {
  it("lists its commands for --help", async () => {
    expect(await run(inject("projects"), "npx", "onecount", "--help")).toMatchObject({
      code: 0,
      stdout: expect.stringContaining("check [FILE]"),
    });
  });

  it.each([
    [
      "an unknown command",
      ["chek"],
      'onecount: unknown command "chek"; did you mean "check"? (see --help)\n',
    ],
    ["no file", ["check"], "onecount: cannot read wrangler.toml: there is no such file\n"],
    ["an unknown option", ["check", "--frobnicate"], expect.stringContaining("--frobnicate")],
  ])("exits with a one-line error for %s", async (_what, args, stderr) => {
    expect(await onecount(createProject("no-worker", { "notes.txt": "" }), ...args)).toMatchObject({
      code: 1,
      stdout: "",
      stderr,
    });
  });
});
