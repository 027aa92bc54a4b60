/** The cluster's build is cached for as long as its source does not change. */
import { mkdir, mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { buildOnce } from "../../loadtest/cluster/build-cache.ts";

let root: string;
beforeAll(async () => {
  root = await mkdtemp(join(tmpdir(), "onecount-build-cache-"));
  for (const folder of [
    "coordinator",
    "loadtest/cluster",
    "platform",
    "plugins",
    "presets",
    "scripts",
    "shared/keys",
    "worker",
  ]) {
    await mkdir(join(root, folder), { recursive: true });
  }
  await writeFile(join(root, "shared/keys/key.ts"), "1");
});
afterAll(() => rm(root, { recursive: true }));

let builds = 0;
/** Fills a new folder as a cluster's start does. Returns the number of the build that produced its content. */
async function start(variant = ""): Promise<string> {
  const folder = await mkdtemp(join(root, "start-"));
  const build = async (): Promise<void> => {
    builds += 1;
    await mkdir(join(folder, "page"));
    await writeFile(join(folder, "page", "core.js"), `${builds}`);
  };
  await buildOnce(folder, variant, build, root);
  return readFile(join(folder, "page", "core.js"), "utf8");
}

it("reuses a build until a file is written, added or removed, or the variant changes", async () => {
  const file = (name: string): string => join(root, "shared", "keys", name);
  expect([await start(), await start()]).toEqual(["1", "1"]);
  await writeFile(file("key.ts"), "2");
  expect([await start(), await start()]).toEqual(["2", "2"]);
  await writeFile(file("new.ts"), "");
  expect([await start(), await start()]).toEqual(["3", "3"]);
  await rm(file("key.ts"));
  expect([await start(), await start("other")]).toEqual(["4", "5"]);
  expect([await start(), await start("other")]).toEqual(["4", "5"]);
});

it("does not cache a failed build", async () => {
  const folder = await mkdtemp(join(root, "start-"));
  const fail = () => buildOnce(folder, "failing", () => Promise.reject(new Error("no")), root);
  await expect(fail()).rejects.toThrow("no");
  await expect(fail()).rejects.toThrow("no");
});
