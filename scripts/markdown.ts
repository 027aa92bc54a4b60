/** Reads code blocks, links and headings from Markdown, for the documentation's tests and for its website. */
import { existsSync, readdirSync, readFileSync, statSync } from "node:fs";
import { dirname, join } from "node:path/posix";

export interface CodeBlock {
  readonly language: string;
  readonly code: string;
  /** The line number of the opening fence. */
  readonly line: number;
  /** The page's text up to the opening fence. */
  readonly textBefore: string;
}

/** A fenced block, which is indented if it is part of a list item. */
const CODE_BLOCK = /^( *)(`{3,})([^\n`]*)\n(.*?)^\1\2$/gms;
/** Matches code and comments first, so that text inside them is not mistaken for a link. */
const LINK = new RegExp(
  [
    CODE_BLOCK.source,
    "<!--.*?-->",
    "`[^`\\n]*`",
    '(?<prefix>\\]\\(|\\b(?:src|srcset|href)="|^\\[[^\\]\\n]+\\]: +)(?<target>[^)\\s"]+)',
  ].join("|"),
  "gms",
);

/** Returns the paths of all documentation pages, relative to `root`: a checkout or the installed package. */
export function listPages(root: string): string[] {
  const inFolder = (folder: string): string[] =>
    readdirSync(join(root, folder), { withFileTypes: true }).flatMap((entry) => {
      const path = join(folder, entry.name);
      if (entry.isDirectory()) return /^(\.|node_modules$)/.test(entry.name) ? [] : inFolder(path);
      return path.endsWith(".md") ? [path] : [];
    });
  return [
    ...["README.md", "CHANGELOG.md", "CONTRIBUTING.md", "SECURITY.md"],
    ...["loadtest/README.md", "test/README.md"],
    ...inFolder("docs").sort(),
    ...inFolder("examples").sort(),
  ];
}

export function findCodeBlocks(text: string): CodeBlock[] {
  return Array.from(text.matchAll(CODE_BLOCK), ({ 1: indent = "", 3: info = "", 4: code = "", index }) => {
    const textBefore = text.slice(0, index);
    return {
      language: info.split(" ")[0] ?? "",
      code: code.replace(new RegExp(`^${indent}`, "gm"), ""),
      line: textBefore.split("\n").length,
      textBefore,
    };
  });
}

export const removeCodeBlocks = (text: string): string => text.replace(CODE_BLOCK, "");

/** Returns the anchor that GitHub gives a heading. */
export const slugify = (heading: string): string =>
  heading
    .toLowerCase()
    .replace(/[^\p{L}\p{N}\s_-]/gu, "")
    .replace(/\s/g, "-");

function findAnchors(text: string): string[] {
  const seen = new Map<string, number>();
  return Array.from(removeCodeBlocks(text).matchAll(/^#+ (.+)$/gm), ([, heading = ""]) => {
    const anchor = slugify(heading.replace(/\]\([^)]*\)/g, ""));
    const times = seen.get(anchor) ?? 0;
    seen.set(anchor, times + 1);
    return times === 0 ? anchor : `${anchor}-${times}`;
  });
}

export interface Link {
  /** The link as it is written. */
  readonly target: string;
  /** The file or folder that it points to, relative to the root. */
  readonly file: string;
  readonly anchor: string | undefined;
}

/** Replaces the target of each relative link and image. `page` is the path of the text, relative to the root. */
export function replaceLinks(page: string, text: string, replace: (link: Link) => string): string {
  return text.replace(LINK, (match, ...rest) => {
    const { prefix, target } = rest.at(-1) as { prefix?: string; target?: string };
    if (target === undefined || /^[a-z]+:/.test(target)) return match;
    const [path = "", anchor] = target.split("#");
    return prefix + replace({ target, file: path === "" ? page : join(dirname(page), path), anchor });
  });
}

/** Describes each link of a page whose file or heading does not exist under `root`. */
export function findDeadLinks(root: string, page: string): string[] {
  const read = (file: string): string => readFileSync(join(root, file), "utf8");
  const findProblem = ({ file, anchor }: Link): string | undefined => {
    if (file.startsWith("..")) return "leaves the repository";
    if (!existsSync(join(root, file))) return "no such file";
    if (anchor === undefined) return undefined;
    const linked = statSync(join(root, file)).isDirectory() ? join(file, "README.md") : file;
    return findAnchors(read(linked)).includes(anchor) ? undefined : "no such heading";
  };
  const dead: string[] = [];
  replaceLinks(page, read(page), (link) => {
    const problem = findProblem(link);
    if (problem !== undefined) dead.push(`${page}: ${link.target}: ${problem}`);
    return link.target;
  });
  return dead;
}
