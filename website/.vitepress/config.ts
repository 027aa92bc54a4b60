import { cpSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { defineConfig, type MarkdownRenderer } from "vitepress";
import { slugify } from "../../scripts/markdown.ts";
import { writeLlmsFiles } from "../llms.ts";
import { readSections, writePages } from "../pages.ts";
import { labelTableCells } from "../tables.ts";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));
const SOURCE = join(ROOT, "website/.pages");
const { version, description } = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8"));
const title = "Onecount";
/** The path under which the site is served, such as `/onecount/`. */
const base = process.env.DOCS_BASE ?? "/";

const pages = writePages(ROOT, SOURCE);
const sections = readSections(pages);
cpSync(join(ROOT, "plugins/dashboard/page/icon.svg"), join(SOURCE, "public/icon.svg"));

const highlighted = new Map<string, string>();

/** VitePress renders each page again for its search index, and highlighting is the slowest part of that. */
function cacheHighlighting({ options }: MarkdownRenderer): void {
  const { highlight } = options;
  options.highlight = (...block) => {
    const key = JSON.stringify(block);
    const html = highlighted.get(key) ?? highlight?.(...block) ?? "";
    highlighted.set(key, html);
    return html;
  };
}

export default defineConfig({
  title,
  description,
  base,
  lang: "en-US",
  srcDir: SOURCE,
  outDir: "dist",
  head: [["link", { rel: "icon", href: `${base}icon.svg` }]],
  ignoreDeadLinks: [/^http:\/\/localhost/],
  markdown: {
    // The pages are written for GitHub: its anchors apply, and braces are ordinary text.
    anchor: { slugify },
    attrs: { disable: true },
    config(markdown) {
      labelTableCells(markdown);
      cacheHighlighting(markdown);
    },
  },
  themeConfig: {
    logo: "/icon.svg",
    nav: [
      { text: "Quick start", link: "/quick-start" },
      { text: "Rules", link: "/reference/rules" },
      { text: "Examples", link: "/examples/" },
      { text: version, link: "/changelog" },
    ],
    sidebar: sections.map(({ title, entries }) => ({
      text: title,
      collapsed: ["Contributing", "Examples", "Project"].includes(title),
      items: entries.map(({ title, path }) => ({
        text: title,
        link: `/${path.replace(/(index)?\.md$/, "")}`,
      })),
    })),
    outline: [2, 3],
    search: {
      provider: "local",
      options: { detailedView: true, miniSearch: { searchOptions: { combineWith: "AND" } } },
    },
  },
  buildEnd({ outDir }) {
    // llms.txt links to the Markdown of each page.
    cpSync(SOURCE, outDir, { recursive: true, filter: (path) => path !== join(SOURCE, "public") });
    writeLlmsFiles(outDir, { title, description, sections, pages });
  },
});
