/** Extracts the code samples and the option tables from docs/guides/migrating.md. */
import { readFileSync } from "node:fs";

const PAGE = readFileSync(new URL("../../../docs/guides/migrating.md", import.meta.url), "utf8");

/** Returns the section on migrating from this package. */
export function getSection(name: string): string {
  const [, after] = PAGE.split(`\n## From ${name}\n`);
  if (after === undefined) {
    throw new Error(`there is no section "From ${name}"`);
  }
  return after.split("\n## ")[0] ?? "";
}

/** Returns the code samples of a section, in order. */
export const listPrograms = (page: string, language = "ts"): readonly string[] =>
  Array.from(page.matchAll(/^```(\w+)\n(.*?)^```$/gms)).flatMap(([, blockLanguage, code = ""]) =>
    blockLanguage === language ? [code] : [],
  );

/**
 * Returns the rows of the table with these columns. Each cell is reduced to its inline code, or to "" if it has none.
 */
export function parseTable(page: string, ...columns: readonly string[]): readonly (readonly string[])[] {
  const [, after] = page.split(`\n| ${columns.join(" | ")} |\n`);
  if (after === undefined) {
    throw new Error(`there is no table of ${columns.join(", ")}`);
  }
  const [, ...rows] = (after.split("\n\n")[0] ?? "").trimEnd().split("\n");
  return rows.map((row) =>
    row
      .split("|")
      .slice(1, -1)
      .map((cell) => /`(.+?)`/.exec(cell)?.[1] ?? ""),
  );
}
