/** What docs/guides/migrating.md says to people who come from another limiter, taken apart: programs before and after, and tables of what becomes of what. */
import { readFileSync } from "node:fs";

const PAGE = readFileSync(new URL("../../../docs/guides/migrating.md", import.meta.url), "utf8");

/** The section for people who come from this package. */
export function sectionFrom(name: string): string {
  const [, after] = PAGE.split(`\n## From ${name}\n`);
  if (after === undefined) throw new Error(`there is no section "From ${name}"`);
  return after.split("\n## ")[0] ?? "";
}

/** The programs of a section, in their order. */
export const programsIn = (page: string, language = "ts"): readonly string[] =>
  Array.from(page.matchAll(/^```(\w+)\n(.*?)^```$/gms)).flatMap(([, written, code = ""]) =>
    written === language ? [code] : [],
  );

/** The rows of the table with these columns: what code each cell has; "" for none. */
export function tableOf(page: string, ...columns: readonly string[]): readonly (readonly string[])[] {
  const [, after] = page.split(`\n| ${columns.join(" | ")} |\n`);
  if (after === undefined) throw new Error(`there is no table of ${columns.join(", ")}`);
  const [, ...rows] = (after.split("\n\n")[0] ?? "").trimEnd().split("\n");
  return rows.map((row) =>
    row
      .split("|")
      .slice(1, -1)
      .map((cell) => /`(.+?)`/.exec(cell)?.[1] ?? ""),
  );
}
