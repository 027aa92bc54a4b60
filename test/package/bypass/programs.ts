/** Finds the complete programs of the manual and of `examples/`. */
import { globSync } from "node:fs";
import { dirname } from "node:path";
import { removeCodeBlocks } from "../../../scripts/markdown.ts";
import { readRepositoryFile } from "../docs.ts";
import { findAllSamples, type Sample } from "../samples.ts";
import { ROOT } from "../tools.ts";

export interface Program {
  readonly main: string;
  /** The source of the main module and of those that it may import, by path. */
  readonly files: Readonly<Record<string, string>>;
}

/** Matches the export of a Worker, a framework's route or a Pages function. */
const HANDLER =
  /^export (default|\{ default|(const|(async )?function) (GET|POST|PUT|PATCH|DELETE|onRequest))/m;
const FURTHER_PACKAGE = /^(import|\}).* from "(?!(\.\.?|onecount|hono|itty-router|cloudflare:workers)["/])/m;
const BUILD_OUTPUT = /@ts-(ignore|expect-error).*\nimport /;

const isComplete = (code: string): boolean =>
  HANDLER.test(code) && !FURTHER_PACKAGE.test(code) && !BUILD_OUTPUT.test(code);

function findHeading({ page, location }: Sample): string | undefined {
  const linesBefore = readRepositoryFile(page).split("\n", Number(location.split(":")[1]) - 1);
  return removeCodeBlocks(linesBefore.join("\n"))
    .match(/(?<=^#+ ).*/gm)
    ?.at(-1);
}

/** An example is named by its path. A sample is named by its page and heading, and further ones there get a number. */
export function findPrograms(): Map<string, Program> {
  const programs = new Map<string, Program>();
  // A sample with a `source` only quotes a file.
  const samples = findAllSamples().filter(({ source }) => source === undefined);
  for (const sample of samples.filter(({ code }) => isComplete(code))) {
    const section = `${sample.page}: ${findHeading(sample)}`;
    let name = section;
    for (let number = 2; programs.has(name); number += 1) {
      name = `${section} (${number})`;
    }
    const files = samples.filter(({ page }) => page === sample.page).map(({ file, code }) => [file, code]);
    programs.set(name, { main: sample.file, files: Object.fromEntries(files) });
  }
  for (const source of globSync("examples/*/src", { cwd: ROOT }).sort()) {
    const paths = globSync(`${dirname(source)}/{src,public}/**/*.{js,ts}`, { cwd: ROOT }).sort();
    const files = Object.fromEntries(paths.map((path) => [path, readRepositoryFile(path)]));
    for (const [main, code] of Object.entries(files)) {
      if (isComplete(code)) {
        programs.set(main, { main, files });
      }
    }
  }
  return programs;
}

/** Calls the manual's `authorize` four times. The other attempts start during the first password check, as after a lookup. */
export function findLoginProgram(): Program {
  const samples = findAllSamples().filter(({ page }) => page === "docs/guides/frameworks.md");
  const login = samples.find(({ file }) => file.endsWith("/authorize.ts")) as Sample;
  const worker = `${login.shown}
    async function verifyPassword(_email, password) {
      probe.getRequest().checking.resolve();
      return probe.checkPassword(password);
    }
    export default {
      async fetch(request) {
        const credentials = Object.fromEntries(await request.formData().catch(() => []));
        request.checking = Promise.withResolvers();
        const first = authorize(credentials, request);
        await Promise.race([first, request.checking.promise]);
        return Response.json(await Promise.all([first, ...[2, 3, 4].map(() => authorize(credentials, request))]));
      },
    };`;
  const files = Object.fromEntries(samples.map(({ file, code }) => [file, code]));
  return { main: login.file, files: { ...files, [login.file]: worker } };
}
