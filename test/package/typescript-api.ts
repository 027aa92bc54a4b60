/** Runs the previous TypeScript release in this process, so that its code is optimized and its libraries are parsed once. */
import { createRequire } from "node:module";
import { dirname } from "node:path";
import type TypeScript from "typescript-api";

/** The parsed files of installed packages, by path and by the options that affect parsing. */
const installedFiles = new Map<string, TypeScript.SourceFile | undefined>();

/** Returns the errors of a project as `tsc -p` prints them in the folder of `configFile`. */
export function checkInProcess(configFile: string, flags: readonly string[]): string {
  const ts: typeof TypeScript = createRequire(import.meta.url)("typescript-api");
  const commandLine = ts.parseCommandLine(flags);
  const folder = dirname(configFile);
  const json = ts.readJsonConfigFile(configFile, ts.sys.readFile);
  const config = ts.parseJsonSourceFileConfigFileContent(
    json,
    ts.sys,
    folder,
    commandLine.options,
    configFile,
  );
  const settings = ts.createDocumentRegistry().getKeyForCompilationSettings(config.options);
  const uncached = ts.createCompilerHost(config.options);
  const host: TypeScript.CompilerHost = {
    ...uncached,
    jsDocParsingMode: ts.JSDocParsingMode.ParseForTypeErrors,
    getCurrentDirectory: () => folder,
    getSourceFile(file, ...rest) {
      if (!file.includes("/node_modules/")) {
        return uncached.getSourceFile(file, ...rest);
      }
      const key = `${settings} ${file}`;
      if (!installedFiles.has(key)) {
        installedFiles.set(key, uncached.getSourceFile(file, ...rest));
      }
      return installedFiles.get(key);
    },
  };
  const program = ts.createProgram({
    rootNames: config.fileNames,
    options: config.options,
    configFileParsingDiagnostics: [...commandLine.errors, ...ts.getConfigFileParsingDiagnostics(config)],
    host,
  });
  return ts.formatDiagnostics(ts.getPreEmitDiagnostics(program), host);
}
