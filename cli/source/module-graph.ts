/**
 * A project's modules and the imports between them. Imports are found in the text, not in the syntax tree, so that
 * they are also found in Astro, Svelte and Vue files, and in modules with a syntax error.
 */
import { dirname, join, relative, resolve, sep } from "node:path";
import { isFile } from "../config/manifest.ts";
import { findOwnConfig, listEntries, listFolders } from "../config/project-files.ts";
import { type Alias, expandAlias, readAliases } from "./aliases.ts";
import { SourceModule } from "./module.ts";

export interface Import {
  readonly importer: SourceModule;
  readonly specifier: string;
  /** False for `import()` and `require()`. */
  readonly isStatic: boolean;
}

const IMPORT = /\b(?:from|import|require)\s*(\(?)\s*(["'`])([^"'`\n]+)\2/g;
const SOURCE_FILE = /\.(?:[cm]?[jt]sx?|astro|svelte|vue)$/;
const NOT_DEPLOYED = /\.(?:test|spec|d)\.\w+$|(?:^|[\\/])(?:tests?|__tests__|e2e)[\\/]/;
/** Matches an import of the Worker that Next.js, SvelteKit or Nuxt builds. */
export const BUILD_OUTPUT = /\/\.(?:open-next|svelte-kit|output)\//;
const EXTENSIONS = ["", ".ts", ".tsx", ".mts", ".js", ".jsx", ".mjs", "/index.ts", "/index.tsx", "/index.js"];

/** By default, it leaves out the imports in comments and literals. */
export const listImports = (importer: SourceModule, text = importer.code): readonly Import[] =>
  Array.from(text.matchAll(IMPORT), ([, bracket, , specifier = ""]) => ({
    importer,
    specifier,
    isStatic: bracket === "",
  }));

/** It caches what it reads, so create a new graph after writing a file. */
export class ModuleGraph {
  readonly #folder: string;
  readonly #main: string | undefined;
  readonly #modules = new Map<string, SourceModule>();
  #aliases: readonly Alias[] | undefined;
  #routes: readonly SourceModule[] = [];
  #reachable: ReadonlySet<SourceModule> | undefined;
  #possibleImports: readonly Import[] | undefined;

  /** @param folder the directory of the configuration */
  constructor(folder: string, main?: string) {
    this.#folder = resolve(folder);
    this.#main = main;
  }

  get(file: string): SourceModule {
    const path = resolve(file);
    return this.#modules.getOrInsertComputed(path, () => new SourceModule(path));
  }

  /**
   * Returns the project's file that `importer` imports under this name. Returns `undefined` for a package, and for an
   * alias that only the bundler can resolve.
   */
  resolve(specifier: string, importer: string): SourceModule | undefined {
    const file = this.#listTargets(specifier, importer).flatMap(listFileNames).find(isFile);
    return file === undefined ? undefined : this.get(file);
  }

  /** Adds modules that a framework loads by their paths. They replace the build's output, which has old copies of them. */
  setRoutes(routes: readonly SourceModule[]): void {
    this.#routes = routes;
    this.#reachable = this.#possibleImports = undefined;
  }

  /** The main module and the routes, followed by the files that they import, directly or not. */
  get reachable(): ReadonlySet<SourceModule> {
    if (this.#reachable !== undefined) {
      return this.#reachable;
    }
    const modules = new Set(this.#main === undefined ? [] : [this.get(this.#main), ...this.#routes]);
    // Iterating over a Set also visits the entries that are added during the loop.
    for (const module of modules) {
      for (const { specifier } of listImports(module)) {
        if (this.#routes.length > 0 && BUILD_OUTPUT.test(specifier)) {
          continue;
        }
        const target = this.resolve(specifier, module.path);
        if (target !== undefined) {
          modules.add(target);
        }
      }
    }
    this.#reachable = modules;
    return modules;
  }

  /** True for a reachable module that is JavaScript or TypeScript, and has code. */
  isBundled(module: SourceModule): boolean {
    return this.reachable.has(module) && module.code !== "";
  }

  listBundled(): readonly SourceModule[] {
    return [...this.reachable].filter((module) => this.isBundled(module));
  }

  /**
   * Everything that looks like an import in a module that may be deployed. That includes the modules that the main
   * module does not import, because a framework may load those by their paths.
   */
  get possibleImports(): readonly Import[] {
    this.#possibleImports ??= [...new Set([...this.listBundled(), ...this.listDeployable()])].flatMap(
      (module) => listImports(module, module.text),
    );
    return this.#possibleImports;
  }

  /** Lists the source files in the project's folder, whether or not anything imports them. */
  listAll(folders = listFolders(this.#folder)): readonly SourceModule[] {
    return folders.flatMap((folder) =>
      listEntries(folder)
        .filter((entry) => entry.isFile() && SOURCE_FILE.test(entry.name))
        .map(({ name }) => this.get(join(folder, name))),
    );
  }

  /** Leaves out tests, and the folders of other Workers. */
  listDeployable(): readonly SourceModule[] {
    const folders = listFolders(this.#folder);
    const otherWorkers = folders.slice(1).filter((folder) => findOwnConfig(folder) !== undefined);
    return this.listAll(
      folders.filter((folder) => !otherWorkers.some((other) => (folder + sep).startsWith(other + sep))),
    ).filter(({ path }) => !NOT_DEPLOYED.test(relative(this.#folder, path)));
  }

  /**
   * Lists the paths that an import may refer to. An alias such as `@/x` that only the bundler defines
   * usually points into the configuration's directory or its `src`.
   */
  #listTargets(specifier: string, importer: string): readonly string[] {
    if (specifier.startsWith(".")) {
      return [resolve(dirname(importer), specifier)];
    }
    // An alias for Onecount itself must not hide that a module imports the package.
    if (/^onecount(?:$|\/)/.test(specifier)) {
      return [];
    }
    const [, path] = /^(?:(?:[@~$#]|~~|@@)\/|#|\$(?=lib\b))(.+)/.exec(specifier) ?? [];
    this.#aliases ??= readAliases(this.#folder);
    return [
      ...this.#aliases.flatMap((alias) => expandAlias(alias, specifier)),
      ...(path === undefined ? [] : [resolve(this.#folder, path), resolve(this.#folder, "src", path)]),
    ];
  }
}

/** A TypeScript file may be imported with a JavaScript extension or with none. */
const listFileNames = (path: string): readonly string[] => [
  ...EXTENSIONS.map((ending) => path + ending),
  path.replace(/js(x?)$/, "ts$1"),
];
