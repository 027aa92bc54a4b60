/** Extracts commands and files from the documentation. */
import { readFileSync } from "node:fs";

export const README = readRepositoryFile("README.md");
export const QUICK_START = readRepositoryFile("docs/quick-start.md");
export const ADD_LIMITS = readRepositoryFile("docs/add-limits.md");

export function readRepositoryFile(file: string): string {
  return readFileSync(new URL(`../../${file}`, import.meta.url), "utf8");
}

export interface Block {
  readonly language: string;
  readonly code: string;
}

/** Returns the code blocks of a section, in order. */
export function findSectionBlocks(text: string, heading: string): Block[] {
  const [, section = ""] = text.split(`\n## ${heading}\n`);
  const [body = ""] = section.split("\n## ");
  return Array.from(body.matchAll(/^```(\w+)\n(.*?)^```$/gms), ([, language = "", code = ""]) => ({
    language,
    code,
  }));
}

/** Returns the files that a page shows, by name. A file is a code block below a line with its name. */
export const extractFiles = (text: string): Readonly<Record<string, string>> =>
  Object.fromEntries(
    Array.from(text.matchAll(/^`([\w./]+)`:\n\n```\w+\n(.*?)^```$/gms), ([, name = "", code = ""]) => [
      name,
      code,
    ]),
  );

/** Returns the files of the README's Worker, and the module around its direct call. */
export function readReadmeSamples(): { main: string; config: string; call: string } {
  const [main, config, call] = findSectionBlocks(`\n## top\n${README}`, "top");
  const frame = /<!-- sample\n(.*?)-->/s.exec(README)?.[1] ?? "";
  return {
    main: main?.code ?? "",
    config: config?.code ?? "",
    call: frame.replace("// ...", call?.code ?? ""),
  };
}
