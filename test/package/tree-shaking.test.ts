/** A Worker's bundle contains only the parts of the packed package that the Worker imports. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { build } from "esbuild";
import { expect, inject, it } from "vitest";

/** Bundles a Worker. Returns its size, and the product's source files in the chunks that it uses. */
async function bundleWorker(contents: string) {
  const folder = inject("projects");
  const { metafile, warnings } = await build({
    stdin: { contents, resolveDir: folder },
    absWorkingDir: folder,
    external: ["cloudflare:workers"],
    ...{ bundle: true, format: "esm", write: false, metafile: true, logLevel: "silent" },
  });
  expect(warnings).toEqual([]);
  const [output] = Object.values(metafile.outputs);
  if (output === undefined) throw new Error("esbuild wrote no bundle");
  const sources = Object.entries(output.inputs)
    .filter(([file, { bytesInOutput }]) => file.includes("onecount/dist/") && bytesInOutput > 0)
    .flatMap(([file]): string[] => JSON.parse(readFileSync(join(folder, `${file}.map`), "utf8")).sources)
    .map((source) => source.replace("../", ""));
  return { bytes: output.bytes, sources };
}

const isOwnerCode = (source: string) => /^shared\/owner\/|^coordinator\/owner-role/.test(source);

it("REFUSE alone costs less than 1 KB", async () => {
  expect((await bundleWorker('export { REFUSE } from "onecount";')).bytes).toBeLessThan(1_000);
});

it("owner code is bundled only if the Worker exports KeyOwner", async () => {
  const worker =
    'import { withRateLimit } from "onecount"; export default withRateLimit(() => new Response());';
  const withOwner = await bundleWorker(`${worker} export { KeyOwner } from "onecount";`);
  expect(withOwner.sources.filter(isOwnerCode)).toContain("shared/owner/lease-requests.ts");
  expect((await bundleWorker(worker)).sources.filter(isOwnerCode)).toEqual([]);
});

it.each([
  ["onecount/core", []],
  ["onecount", ["accuracy", "api", "common", "dashboard", "metrics", "usage"]],
])("a Worker with KeyOwner from %s contains code of these plug-in folders: %j", async (entry, expected) => {
  const { sources } = await bundleWorker(
    `import { withRateLimit } from "${entry}"; export { KeyOwner } from "${entry}"; export default withRateLimit(() => new Response());`,
  );
  const folders = new Set(sources.flatMap((source) => /^plugins\/(\w+)\//.exec(source)?.[1] ?? []));
  expect([...folders].sort()).toEqual(expected);
});

it.each([
  ["onecount", "withRateLimit, messageLimiter, rateLimitOf, RateLimiter, KeyOwner", false],
  ["onecount/core", "withRateLimit, messageLimiter, KeyOwner", false],
  ["onecount/hono", "rateLimiter", false],
  ["onecount/itty", "rateLimit", false],
  ["onecount/core", "createLimiter", true],
])("a Worker with these exports of %s, %s, contains createLimiter: %s", async (entry, names, expected) => {
  const { sources } = await bundleWorker(`export { ${names} } from "${entry}";`);
  expect(sources.some((source) => source.startsWith("worker/create-limiter/"))).toBe(expected);
});
