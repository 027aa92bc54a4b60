/** The package imports no code of its peers, so their new major versions must not block an installation. */
import { expect, inject, it } from "vitest";
import { createProject, run } from "./tools.ts";

it.each([
  ["hono", "4.0.0"],
  ["hono", "5.0.7"],
  ["hono", "99.0.0"],
  ["itty-router", "99.0.0"],
])("npm installs the package beside %s %s", async (name, version) => {
  const folder = createProject(`peers/${name}-${version}`, {
    "package.json": JSON.stringify({ dependencies: { [name]: "file:peer" } }),
    "peer/package.json": JSON.stringify({ name, version }),
  });
  const flags = ["--offline", "--no-audit", "--no-fund", "--strict-peer-deps"];
  const { code, stderr } = await run(folder, "npm", "install", ...flags, inject("tarball"));
  expect(code, stderr).toBe(0);
});
