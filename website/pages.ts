/**
 * Prepares the website's source folder. The repository's Markdown is written for GitHub and for the package, so this
 * module gives each page its place on the site and rewrites the links to match.
 */
import { cpSync, mkdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { basename, dirname, extname, join, relative } from "node:path/posix";
import { listPages, replaceLinks } from "../scripts/markdown.ts";

export interface Page {
  /** The Markdown file's path on the site. */
  readonly path: string;
  readonly text: string;
}

export interface Section {
  readonly title: string;
  readonly entries: readonly { readonly title: string; readonly path: string; readonly summary: string }[];
}

const INDEX = "docs/README.md";
const IMAGE = /\.(svg|png)$/;

/** Pages whose place on the site does not follow from their path. */
const MOVED: Readonly<Record<string, string>> = {
  [INDEX]: "contents.md",
  "CHANGELOG.md": "changelog.md",
  "CONTRIBUTING.md": "contributing/index.md",
  "SECURITY.md": "security.md",
  "loadtest/README.md": "contributing/tools.md",
  "simulation/README.md": "contributing/simulation.md",
  "test/README.md": "contributing/tests.md",
};

function toSitePath(file: string): string {
  const path = MOVED[file] ?? file.replace(/^docs\//, "").replace(/README\.md$/, "index.md");
  if (path.endsWith(".md") || IMAGE.test(path)) {
    return path;
  }
  return `files/${path.replaceAll(".", "-")}.md`;
}

/** Shows a linked source or configuration file as a page, because the site cannot link to a repository. */
function renderFile(file: string, content: string): string {
  const language = /^\.(ts|js|jsonc?|toml|yml|py|go)$/.test(extname(file)) ? extname(file).slice(1) : "text";
  const fence = "````";
  const heading = `# ${basename(file)}\n\nThis file is \`${file}\` in the repository.`;
  return `---\nsearch: false\n---\n\n${heading}\n\n${fence}${language}\n${content.trimEnd()}\n${fence}\n`;
}

/** Writes all pages into `folder`, with the images and files that they link to. Returns the Markdown pages. */
export function writePages(root: string, folder: string): Page[] {
  rmSync(folder, { recursive: true, force: true });
  const write = (path: string, text: string): void => {
    mkdirSync(dirname(join(folder, path)), { recursive: true });
    writeFileSync(join(folder, path), text);
  };

  return listPages(root).map((page) => {
    const path = toSitePath(page);
    const source = readFileSync(join(root, page), "utf8").replace(/^ *<!-- sample\b.*?-->\n/gms, "");
    const text = replaceLinks(page, source, ({ file, anchor, target }) => {
      if (target.startsWith("#")) {
        return target;
      }
      const linked = statSync(join(root, file)).isDirectory() ? join(file, "README.md") : file;
      const linkedPath = toSitePath(linked);
      if (IMAGE.test(linked)) {
        cpSync(join(root, linked), join(folder, linkedPath));
      } else if (!linked.endsWith(".md")) {
        write(linkedPath, renderFile(linked, readFileSync(join(root, linked), "utf8")));
      }
      return `./${relative(dirname(path), linkedPath)}${anchor === undefined ? "" : `#${anchor}`}`;
    });
    write(path, followSiteTheme(text));
    return { path, text };
  });
}

/** A `<picture>` follows the system's color scheme. The site has its own switch, so it shows one of two images by CSS. */
const followSiteTheme = (text: string): string =>
  text.replace(
    /<picture>\s*<source [^>]*srcset="([^"]+)">\s*<img src="([^"]+)"([^>]*)>\s*<\/picture>/g,
    '<p><img class="light-only" src="$2"$3><img class="dark-only" src="$1"$3></p>',
  );

export const readTitle = ({ text }: Page): string => /^# (.+)$/m.exec(text)?.[1] ?? "";

/** Reads the site's structure from the tables of the documentation's index. The pages that it does not list are added. */
export function readSections(pages: readonly Page[]): Section[] {
  const start = {
    title: "Get started",
    entries: [
      { title: "Overview", path: "index.md", summary: "What Onecount is, and when to use it" },
      { title: "Quick start", path: "quick-start.md", summary: "Set up a project with onecount init" },
      {
        title: "Add your limits",
        path: "add-limits.md",
        summary: "Limit an existing Worker by IP address and by user",
      },
      { title: "Going live", path: "operations/going-live.md", summary: "Set the secrets, and deploy" },
      { title: "All pages", path: toSitePath(INDEX), summary: "The index of the documentation" },
    ],
  };
  const startPaths = new Set(start.entries.map(({ path }) => path));

  const index = pages.find(({ path }) => path === toSitePath(INDEX))?.text ?? "";
  const listed = index
    .split(/^## /m)
    .slice(1)
    .map((section) => ({
      title: section.slice(0, section.indexOf("\n")),
      entries: Array.from(
        section.matchAll(/^\| \[(.+?)\]\(\.\/([^)#]+)\) \| (.+) \|$/gm),
        ([, title = "", path = "", summary = ""]) => ({ title, path, summary }),
      ).filter(({ path }) => !startPaths.has(path)),
    }));
  const taken = new Set([start, ...listed].flatMap(({ entries }) => entries.map(({ path }) => path)));
  const others = pages
    .filter(({ path }) => !taken.has(path))
    .map((page) => ({ title: readTitle(page), path: page.path, summary: "" }));
  const listFolder = (folder: string) => others.filter(({ path }) => path.startsWith(folder));
  const examples = listFolder("examples/");
  const contributing = listFolder("contributing/");
  const grouped = new Set([...examples, ...contributing]);
  return [
    start,
    ...listed,
    { title: "Examples", entries: examples },
    { title: "Project", entries: others.filter((entry) => !grouped.has(entry)) },
    { title: "Contributing", entries: contributing },
  ];
}
