/** A program that was written against any release goes on: its imports, options, rules, scripts and flags. */
import { cpSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, inject, it } from "vitest";
import { NO_HISTORY, OLDER_RELEASE, RELEASE, releasedSource } from "../../loadtest/tools/released.ts";
import { compile } from "./compile.ts";
import { expectLimits, NAMES, type Sites, startSites, stopSites } from "./sites.ts";
import { ROOT, run } from "./tools.ts";

const RELEASES = [OLDER_RELEASE, RELEASE].map((release) => [release, releasedSource(release)] as const);
if (releasedSource() === undefined) console.warn(NO_HISTORY);

interface Manifest {
  readonly exports: Record<string, unknown>;
  readonly bin: Record<string, string>;
  readonly scripts: Record<string, string>;
}
const manifestIn = (folder: string): Manifest =>
  JSON.parse(readFileSync(join(folder, "package.json"), "utf8")) as Manifest;

/** What a script's help names. */
async function flagsOf(folder: string, script: string): Promise<readonly string[]> {
  const [, ...words] = (manifestIn(folder).scripts[script] ?? "").replace(/^exec /, "").split(" ");
  const { code, stdout } = await run(folder, process.execPath, ...words, "--help");
  expect([script, code]).toEqual([script, 0]);
  return Array.from(stdout.matchAll(/(?<![\w-])--[a-z][\w-]+/g), ([flag]) => flag);
}

const flagsToday = new Map<string, readonly string[]>();

describe.skipIf(releasedSource() === undefined).each(RELEASES)("what worked with %s", (release, source) => {
  const before = source ?? "";
  let sites: Sites | undefined;
  afterAll(() => stopSites(sites));

  it("finds each of its entries, commands and scripts", () => {
    const [was, is] = [manifestIn(before), manifestIn(ROOT)];
    for (const part of ["exports", "bin", "scripts"] as const)
      expect(Object.keys(is[part])).toEqual(expect.arrayContaining(Object.keys(was[part])));
  });

  it.each(["start", "check-rules", "rules", "replay", "loadtest", "simulate", "bench"])(
    "finds each flag of `npm run %s`",
    async (script) => {
      const was = await flagsOf(before, script);
      expect(was.length).toBeGreaterThan(0);
      flagsToday.set(script, flagsToday.get(script) ?? (await flagsOf(ROOT, script)));
      expect(flagsToday.get(script)).toEqual(expect.arrayContaining([...was]));
    },
  );

  describe("its example", () => {
    const folderOf = (name: string): string => join(inject("projects"), release, name);
    const folders = NAMES.map(folderOf);
    beforeAll(async () => {
      for (const name of NAMES) cpSync(join(before, "examples", name), folderOf(name), { recursive: true });
      sites = await startSites(folders);
    });

    it.each(NAMES)("%s compiles and limits", async (name) => {
      expect(compile(folderOf(name), folders)).toBe("");
      await expectLimits(expect, name, sites as Sites);
    });
  });
});
