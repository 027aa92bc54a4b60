/** Lists the packages that are bundled into dist/. They are not dependencies, so a user's lockfile does not show them. */
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Metafile } from "esbuild";
import { DIST, ROOT } from "./entries.ts";
import { MAP_DATA_PACKAGES } from "./page.ts";

/** A package in the CycloneDX format. */
interface Component {
  readonly type: "library";
  readonly name: string;
  readonly version: string;
  readonly purl: string;
}

/** Writes the packages' licences, which must be distributed with the code, and their versions for vulnerability scanners. */
export function writeBundledPackages(metafiles: readonly Metafile[]): void {
  const folders = listPackageFolders(metafiles);
  const licences = folders.map((folder) => `${readComponent(folder).name}\n\n${readLicence(folder)}`);
  writeFileSync(
    join(DIST, "LICENSES.txt"),
    `The licenses of the bundled packages. Their versions are in sbom.cdx.json.\n\n${licences.join("\n----\n\n")}`,
  );
  const sbom = {
    bomFormat: "CycloneDX",
    specVersion: "1.5",
    version: 1,
    metadata: { component: readComponent(ROOT) },
    components: folders.map(readComponent),
  };
  writeFileSync(join(DIST, "sbom.cdx.json"), `${JSON.stringify(sbom, null, 2)}\n`);
}

function listPackageFolders(metafiles: readonly Metafile[]): readonly string[] {
  const inputs = metafiles.flatMap(({ outputs }) =>
    Object.values(outputs).flatMap(({ inputs }) =>
      Object.entries(inputs).flatMap(([path, { bytesInOutput }]) => (bytesInOutput > 0 ? [path] : [])),
    ),
  );
  // The last node_modules counts, because a package can have its own version of another one.
  const folders = inputs.flatMap((path) => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(path)?.[0] ?? []);
  return [...new Set([...folders, ...MAP_DATA_PACKAGES.map((name) => `node_modules/${name}`)])]
    .sort()
    .map((folder) => join(ROOT, folder));
}

function readComponent(folder: string): Component {
  const { name, version } = JSON.parse(readFileSync(join(folder, "package.json"), "utf8")) as Pick<
    Component,
    "name" | "version"
  >;
  return { type: "library", name, version, purl: `pkg:npm/${name.replace("@", "%40")}@${version}` };
}

function readLicence(folder: string): string {
  const file = readdirSync(folder).find((name) => /^licen[cs]e/i.test(name));
  if (file === undefined) {
    throw new Error(`${folder} has no licence to pass on`);
  }
  return readFileSync(join(folder, file), "utf8");
}
