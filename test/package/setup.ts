/** Packs the package once, as it would be published, and installs it where every test's project finds it. */
import { execFile } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import type { TestProject } from "vitest/node";
import { HONO_PACKAGE } from "../hono-package.ts";

const run = promisify(execFile);
const ROOT = fileURLToPath(new URL("../..", import.meta.url));

/**
 * The other packages that test projects use. They are linked, because they are large and are not under test. Onecount
 * itself is installed from its tarball, and has no dependencies.
 */
const LINKED = [
  "@cloudflare/vitest-pool-workers",
  "@cloudflare/workers-types",
  "@types/node",
  "hono",
  "itty-router",
  "typescript",
  "vitest",
  "wrangler",
];

declare module "vitest" {
  interface ProvidedContext {
    /** The folder in which tests create their projects. */
    projects: string;
    tarball: string;
  }
}

/** Builds and packs the package. Returns the tarball's path. */
async function pack(folder: string): Promise<string> {
  const packed = await run("npm", ["pack", "--json", "--pack-destination", folder], { cwd: ROOT });
  // The output of `prepack` precedes the JSON.
  const [{ filename }] = JSON.parse(packed.stdout.slice(packed.stdout.search(/^\[/m))) as [
    { filename: string },
  ];
  return join(folder, filename);
}

export async function setup({ provide }: TestProject): Promise<() => void> {
  const folder = mkdtempSync(join(tmpdir(), "onecount-package-"));
  const tarball = process.env.TEST_TARBALL ?? (await pack(folder));
  writeFileSync(join(folder, "package.json"), '{ "private": true }\n');
  await run("npm", ["install", "--offline", "--no-audit", "--no-fund", tarball], { cwd: folder });
  linkPackages(folder);
  provide("projects", folder);
  provide("tarball", tarball);
  return () => rmSync(folder, { recursive: true, force: true });
}

export function linkPackages(folder: string): void {
  for (const name of LINKED) {
    const path = join(folder, "node_modules", name);
    mkdirSync(dirname(path), { recursive: true });
    symlinkSync(join(ROOT, "node_modules", name === "hono" ? HONO_PACKAGE : name), path);
  }
  // This repository installs the package under its former name. The documentation uses the current one.
  symlinkSync(
    join(ROOT, "node_modules/@cloudflare/vitest-pool-workers"),
    join(folder, "node_modules/@cloudflare/vitest-plugin"),
  );
}
