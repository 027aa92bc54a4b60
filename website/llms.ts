/** Writes the documentation for language models: the index `llms.txt`, and all pages in `llms-full.txt`. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { replaceLinks } from "../scripts/markdown.ts";
import type { Page, Section } from "./pages.ts";

interface Site {
  readonly title: string;
  readonly description: string;
  readonly sections: readonly Section[];
  readonly pages: readonly Page[];
}

/** Links are relative to the site's root, where both text files are, so they work under any address. */
export function writeLlmsFiles(folder: string, { title, description, sections, pages }: Site): void {
  const header = `# ${title}\n\n> ${description}\n`;
  const lists = sections.map(({ title, entries }) => {
    const lines = entries.map(
      ({ title, path, summary }) => `- [${title}](${path})${summary && `: ${summary}`}`,
    );
    return `## ${title}\n\n${lines.join("\n")}\n`;
  });
  const hint = "[llms-full.txt](llms-full.txt) has all of these pages in one file.\n";
  writeFileSync(join(folder, "llms.txt"), [header, hint, ...lists].join("\n"));

  const texts = sections
    .flatMap(({ entries }) => entries)
    .flatMap((entry) => pages.filter(({ path }) => path === entry.path))
    .map(({ path, text }) =>
      replaceLinks(path, text, ({ file, anchor }) => (anchor ? `${file}#${anchor}` : file)),
    );
  writeFileSync(join(folder, "llms-full.txt"), [header, ...texts].join("\n"));
}
