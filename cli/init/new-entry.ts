/** Generates a main module for a project that has none, or whose main module is not edited in place. */
import { existsSync } from "node:fs";
import { basename, join } from "node:path";

export interface GeneratedEntry {
  /** The module's path, as it appears in the configuration's `main`. */
  readonly main: string;
  readonly text: string;
}

/** What handles the requests that the limiter allows. */
export type HandlerSource =
  /** The project's previous main module. */
  | { readonly beside: string }
  /** A Worker that a package provides. */
  | { readonly from: string }
  /** The static assets, through the binding of this name. */
  | { readonly assets: string }
  /** A placeholder handler, because the project has no code yet. */
  | "hello";

const TYPESCRIPT_EXTENSION = /\.[cm]?tsx?$/;

export function generateEntry(folder: string, handler: HandlerSource): GeneratedEntry {
  // Match the language of the wrapped module. A TypeScript module that imports a JavaScript one would fail to
  // compile for lack of types.
  const isTypeScript =
    typeof handler === "object" && "beside" in handler
      ? TYPESCRIPT_EXTENSION.test(handler.beside)
      : existsSync(join(folder, "tsconfig.json"));
  const extension = isTypeScript ? "ts" : "js";
  if (handler === "hello")
    return { main: `src/index.${extension}`, text: renderEntry(handler, isTypeScript) };
  const [, directory = ""] =
    "beside" in handler
      ? (/^(.*\/)/.exec(handler.beside) ?? [])
      : existsSync(join(folder, "src"))
        ? ["", "src/"]
        : [];
  const names = ["worker", "limited-worker"].map((name) => `${directory}${name}.${extension}`);
  const main = names.find((name) => !existsSync(join(folder, name))) ?? names[0] ?? "";
  return { main, text: renderEntry(handler, isTypeScript) };
}

function renderEntry(handler: HandlerSource, isTypeScript: boolean): string {
  const onecountLines = [
    'import { withRateLimit } from "onecount";',
    'export { KeyOwner } from "onecount";',
    "",
  ];
  if (handler === "hello")
    return joinLines(
      ...onecountLines,
      "export default withRateLimit({",
      '  fetch: () => new Response("hello\\n"),',
      "});",
    );
  if ("beside" in handler) {
    // TypeScript and bundlers resolve the import without its extension.
    const from = `./${basename(handler.beside).replace(TYPESCRIPT_EXTENSION, "")}`;
    const [first = "", ...others] = onecountLines;
    const headerLines = [`import site from "${from}";`, first, `export * from "${from}";`, ...others];
    return joinLines(...headerLines, "export default withRateLimit(site);");
  }
  if ("from" in handler)
    return joinLines(
      `import site from "${handler.from}";`,
      ...onecountLines,
      "export default withRateLimit(site);",
    );
  // Use only types that a front-end project has too, because the Workers types may not have been generated
  // yet.
  const parameters = isTypeScript
    ? `request: Request, env: { ${handler.assets}: { fetch: typeof fetch } }`
    : "request, env";
  return joinLines(
    ...onecountLines,
    "export default withRateLimit({",
    `  fetch: (${parameters}) => env.${handler.assets}.fetch(request),`,
    "});",
  );
}

const joinLines = (...lines: readonly string[]): string => `${lines.join("\n")}\n`;
