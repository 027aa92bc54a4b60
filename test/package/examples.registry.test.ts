/** The examples must not request `onecount` from a registry, where a third party could publish anything under that name. */
import { once } from "node:events";
import { copyFileSync, readFileSync } from "node:fs";
import { createServer, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import { basename, join } from "node:path";
import { afterAll, beforeAll, expect, inject, it } from "vitest";
import { copyExample, run } from "./tools.ts";

const PACKAGE_NAME = "onecount";

/** A mock registry. It serves any package, in the version that the example needs, and records the requested names. */
let registry: Server;
const requestedNames = new Set<string>();
const versions: Record<string, string> = { [PACKAGE_NAME]: "0.13.0" };
beforeAll(async () => {
  registry = createServer(({ url = "" }, response) => {
    const name = decodeURIComponent(url.slice(1));
    requestedNames.add(name);
    const version = versions[name] ?? "1.0.0";
    const one = {
      name,
      version,
      dist: { tarball: `${getRegistryUrl()}/${name}.tgz`, shasum: "0".repeat(40) },
    };
    response.writeHead(200, { "Content-Type": "application/json" });
    response.end(JSON.stringify({ name, "dist-tags": { latest: version }, versions: { [version]: one } }));
  }).listen(0, "127.0.0.1");
  await once(registry, "listening");
});
afterAll(() => registry?.close());

const getRegistryUrl = (): string => `http://127.0.0.1:${(registry.address() as AddressInfo).port}`;

// One example is enough: `examples.test.ts` checks that all of them declare the same dependency.
it("an example installs onecount only from the local tarball, and never from the registry", async () => {
  const folder = copyExample("plain", "without-tarball/plain");
  const { dependencies, devDependencies } = JSON.parse(readFileSync(join(folder, "package.json"), "utf8"));
  for (const [other, range] of Object.entries<string>({ ...dependencies, ...devDependencies })) {
    if (other !== PACKAGE_NAME) {
      versions[other] = range.replace("^", "");
    }
  }
  const install = () =>
    run(folder, "npm", "install", "--package-lock-only", "--no-audit", `--registry=${getRegistryUrl()}`);

  const without = await install();
  expect([without.code === 0, without.stderr]).toEqual([
    false,
    expect.stringContaining("onecount-0.13.0.tgz"),
  ]);
  const tarball = inject("tarball");
  copyFileSync(tarball, join(folder, "..", basename(tarball)));
  expect(await install()).toMatchObject({ code: 0 });
  expect([...requestedNames].filter((one) => one.includes(PACKAGE_NAME))).toEqual([]);
  expect(requestedNames).toContain("wrangler");
});
