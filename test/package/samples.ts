/** Turns the documentation's code samples into modules. "Code samples" in CONTRIBUTING.md describes the convention. */
import { dirname, join } from "node:path";
import { type CodeBlock, findCodeBlocks, isGenerated, listPages } from "../../scripts/markdown.ts";
import { readRepositoryFile } from "./docs.ts";
import { ROOT } from "./tools.ts";

export interface Sample {
  readonly page: string;
  /** The page and line, for test titles and errors. */
  readonly location: string;
  /** The module's path in the project of samples. */
  readonly file: string;
  /** The code that readers see. */
  readonly shown: string;
  /** The whole module, including any hidden code. */
  readonly code: string;
  /** The repository's file that this sample quotes. */
  readonly source: string | undefined;
}

export const SCRIPT_LANGUAGES: readonly string[] = ["ts", "js"];

const COMMENT_BEFORE = /<!-- sample\b((?:(?!-->).)*)-->\s*$/s;
const NAME_BEFORE = /\n`([\w./-]+\.m?[jt]s)`:\s*$/;
const PLACEHOLDER = /^ *\/\/ \.\.\.$/m;

function createSample(page: string, block: CodeBlock, takenFiles: Set<string>): Sample {
  const comment = COMMENT_BEFORE.exec(block.textBefore)?.[1] ?? "";
  const source = /^ from (\S+)/.exec(comment)?.[1];
  const hidden = source === undefined ? comment.trim() : "";
  const code = PLACEHOLDER.test(hidden)
    ? hidden.replace(PLACEHOLDER, () => block.code)
    : `${hidden}\n${block.code}`.trimStart();

  const name = NAME_BEFORE.exec(block.textBefore.replace(COMMENT_BEFORE, ""))?.[1];
  const folder = page.replace(/\.md$/, "");
  const named = join(folder, name ?? "src/unnamed");
  // A page can show several versions of one file. Imports resolve to the first.
  const isNew = name !== undefined && !takenFiles.has(named);
  const file = isNew ? named : join(dirname(named), `line-${block.line}.${block.language}`);
  takenFiles.add(file);
  return { page, location: `${page}:${block.line}`, file, shown: block.code, code, source };
}

/** Generated blocks are left out, because they repeat the examples of the hover text, which hover-examples.ts finds. */
export function findSamples(page: string, text: string): Sample[] {
  const takenFiles = new Set<string>();
  return findCodeBlocks(text)
    .filter((block) => SCRIPT_LANGUAGES.includes(block.language) && !isGenerated(block))
    .map((block) => createSample(page, block, takenFiles));
}

export const findAllSamples = (): Sample[] =>
  listPages(ROOT).flatMap((page) => findSamples(page, readRepositoryFile(page)));

/** Whether the sample quotes a file because it imports something that only that file's project has. */
export const needsOwnProject = ({ code, source }: Sample): boolean =>
  source !== undefined && / from "(?!(onecount|hono|itty-router|cloudflare:\w+)["/])/.test(code);

/** Returns why a sample cannot run on its own in workerd, or `undefined` if it can. */
export function explainNotRunnable(sample: Sample): string | undefined {
  const { code, source } = sample;
  if (needsOwnProject(sample)) {
    return `it needs the project of ${source}`;
  }
  if (/^(export )?declare (const|let|function|class)\b/m.test(code)) {
    return "it declares values without code";
  }
  if (/ from "(vitest|wrangler|cloudflare:test|node:|\.+\/rules\.mjs)/.test(code)) {
    return "it runs in Vitest or Node";
  }
  if (/@ts-(ignore|expect-error).*\nimport /.test(code)) {
    return "it imports the output of a framework's build";
  }
  return undefined;
}

/** The files that a new project has besides its source: compiler options, and what `wrangler types` would write. */
export const PROJECT_FILES: Readonly<Record<string, string>> = {
  "package.json": '{ "type": "module" }',
  "tsconfig.json": JSON.stringify({
    compilerOptions: {
      strict: true,
      noEmit: true,
      checkJs: true,
      skipLibCheck: true,
      allowImportingTsExtensions: true,
      target: "es2022",
      lib: ["es2023"],
      module: "esnext",
      moduleResolution: "bundler",
      moduleDetection: "force",
      types: ["@cloudflare/workers-types", "@cloudflare/vitest-pool-workers/types"],
    },
  }),
  "main.ts": `
    export { KeyOwner, RateLimiter } from "onecount";
    export default { fetch: (_request: Request) => new Response() };
  `,
  "worker-configuration.d.ts": `
    declare namespace Cloudflare {
      interface GlobalProps { mainModule: typeof import("./main"); durableNamespaces: "KeyOwner" }
    }
    interface Env extends Cloudflare.Env {}
  `,
};
