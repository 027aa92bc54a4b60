/**
 * Minifies the package's modules with Terser.
 *
 * esbuild does not inline a constant from a file that has imports. It also cannot remove comments and whitespace without
 * removing the annotations that users' bundlers need for tree shaking. Terser does both.
 */
import { readFile, writeFile } from "node:fs/promises";
import { basename } from "node:path";
import { minify } from "terser";

/** Replaces a module and its source map. */
export async function minifyModule(path: string): Promise<void> {
  const mapPath = `${path}.map`;
  const { code, map } = await minify(await readFile(path, "utf8"), {
    module: true,
    ecma: 2020,
    // Functions stay as they are. Inlining them makes the gzipped Worker larger, and creates closures on each call.
    compress: { inline: false, reduce_funcs: false, passes: 2 },
    format: { preserve_annotations: true, ascii_only: true, comments: false },
    sourceMap: { content: await readFile(mapPath, "utf8"), url: basename(mapPath), includeSources: true },
  });

  await writeFile(path, String(code));
  await writeFile(mapPath, String(map));
}
