/** The imports, options, rules, scripts and flags of every earlier release still work. */
import { cpSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { beforeAll, describe, expect, inject, it } from "vitest";
import {
  NO_HISTORY,
  OLDER_RELEASE,
  RELEASE,
  RELEASE_0_1,
  releasedSource,
} from "../../loadtest/tools/released.ts";
import { RELEASE_0_2 } from "../release-0.2.ts";
import { BASIC_EXAMPLES, expectLimits } from "./basic-examples.ts";
import { compile } from "./compile.ts";
import { ROOT, run } from "./tools.ts";

const RELEASES = [OLDER_RELEASE, RELEASE, RELEASE_0_1, RELEASE_0_2].map(
  (release) => [release, releasedSource(release)] as const,
);
if (releasedSource() === undefined) {
  console.warn(NO_HISTORY);
}

interface Manifest {
  readonly exports: Record<string, unknown>;
  readonly bin: Record<string, string>;
  readonly scripts: Record<string, string>;
}
const readManifest = (folder: string): Manifest =>
  JSON.parse(readFileSync(join(folder, "package.json"), "utf8")) as Manifest;

/** For each npm script, the flags that `--help` listed in earlier releases. */
const FLAGS = {
  start: "port rules pops distance idle quiet",
  "check-rules": "env strict json busy blocked isolates pace",
  rules: "help",
  replay: "virtual speed cluster from for spread seed rules pops json thresholds spreads",
  loadtest: "rate seconds minutes pops distance env runner json",
  simulate:
    "seeds from seed transcript faults strict ahead auto pops planet requests clients isolates minutes thin json",
  bench: "only rounds json",
};

/** Contributors' tools that were deleted. Their code was never part of the package. */
const REMOVED_SCRIPTS = ["trace", "mistakes", "postpack"];

it.each(Object.entries(FLAGS))("`npm run %s` still has every released flag", async (script, flags) => {
  const [, ...words] = (readManifest(ROOT).scripts[script] ?? "").replace(/^exec /, "").split(" ");
  const { code, stdout } = await run(ROOT, process.execPath, ...words, "--help");
  const named = Array.from(stdout.matchAll(/(?<![\w-])--([a-z][\w-]+)/g), ([, flag]) => flag);
  expect([code, named]).toEqual([0, expect.arrayContaining(["help", ...flags.split(" ")])]);
});

describe.skipIf(releasedSource() === undefined).each(RELEASES)(
  "compatibility with release %s",
  (release, source) => {
    const before = source ?? "";

    it("all of its entry points, binaries and npm scripts still exist", () => {
      const [released, current] = [readManifest(before), readManifest(ROOT)];
      for (const part of ["exports", "bin"] as const) {
        expect(Object.keys(current[part])).toEqual(expect.arrayContaining(Object.keys(released[part])));
      }
      expect([...Object.keys(current.scripts), ...REMOVED_SCRIPTS]).toEqual(
        expect.arrayContaining(Object.keys(released.scripts)),
      );
    });

    describe("its example", () => {
      const getFolder = (name: string): string => join(inject("projects"), release, name);
      const folders = BASIC_EXAMPLES.map(getFolder);
      beforeAll(() => {
        for (const name of BASIC_EXAMPLES) {
          cpSync(join(before, "examples", name), getFolder(name), { recursive: true });
        }
      });

      it.each(BASIC_EXAMPLES)("%s compiles with today's package, and enforces its limit", async (name) => {
        expect(compile(getFolder(name), folders)).toBe("");
        await expectLimits(name, getFolder(name));
      });
    });
  },
);
