/** Reads a project's package.json. */
import { readFileSync, statSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { isTable } from "../../shared/rules/parsing/rule-schema.ts";
import { decodeText } from "../terminal/text.ts";

type Table = Readonly<Record<string, unknown>>;

export interface Manifest {
  readonly name: unknown;
  readonly version: unknown;
  readonly scripts: Table;
  readonly imports: Table;
  /** Both `dependencies` and `devDependencies`. */
  readonly packages: Table;
  readonly hasWorkspaces: boolean;
}

const asTable = (value: unknown): Table => (isTable(value) ? value : {});

/** A missing or invalid file reads as empty. The package manager reports an invalid one. */
export function readManifest(folder: string): Manifest {
  const { name, version, scripts, imports, dependencies, devDependencies, workspaces } = readJsonTable(
    join(folder, "package.json"),
  );
  return {
    name,
    version,
    scripts: asTable(scripts),
    imports: asTable(imports),
    packages: { ...asTable(dependencies), ...asTable(devDependencies) },
    hasWorkspaces: workspaces !== undefined,
  };
}

function readJsonTable(file: string): Table {
  try {
    return asTable(JSON.parse(decodeText(readFileSync(file))));
  } catch {
    return {};
  }
}

/** Returns the folder in which a package is installed for the project in `folder`. */
export function findInstalledPackage(folder: string, name: string): string | undefined {
  const manifest = findUp(folder, `node_modules/${name}/package.json`);
  return manifest && dirname(manifest);
}

/** Searches the folder and then its parents for a file. Returns an absolute path. */
export function findUp(folder: string, name: string): string | undefined {
  const dir = resolve(folder);
  const file = join(dir, name);
  if (isFile(file)) {
    return file;
  }
  return dirname(dir) === dir ? undefined : findUp(dirname(dir), name);
}

export function isFile(path: string): boolean {
  try {
    return statSync(path).isFile();
  } catch {
    return false;
  }
}
