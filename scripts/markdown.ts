/** Reads and writes Markdown, for the documentation's generator, its tests and its website. */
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

/** Contributors' pages are in the repository and on the website, but not in the package. */
export const isContributorPage = (page: string): boolean =>
  /^(CONTRIBUTING\.md$|(docs\/contributing|loadtest|simulation|test)\/)/.test(page);

/** Returns the paths of all documentation pages, relative to the checkout `root`. */
export function listPages(root: string): string[] {
  const inFolder = (folder: string): string[] =>
    readdirSync(join(root, folder), { withFileTypes: true }).flatMap((entry) => {
      const path = join(folder, entry.name);
      if (entry.isDirectory()) {
        return /^(\.|node_modules$)/.test(entry.name) ? [] : inFolder(path);
      }
      return path.endsWith(".md") ? [path] : [];
    });
  return [
    ...["README.md", "CHANGELOG.md", "CONTRIBUTING.md", "SECURITY.md"],
    ...["loadtest/README.md", "simulation/README.md", "test/README.md"],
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

export const formatTable = (header: readonly string[], rows: readonly (readonly string[])[]): string =>
  [header, header.map(() => "---"), ...rows]
    .map((cells) => `| ${cells.map((cell) => cell.replaceAll("|", "\\|")).join(" | ")} |`)
    .join("\n");

const GENERATED_START = "<!-- generated: ";
const GENERATED_END = "<!-- end of generated -->";

/** Replaces the content of each generated section. The page must have each of `sections` once, and no other. */
export function fillGeneratedSections(text: string, sections: Readonly<Record<string, string>>): string {
  const found: string[] = [];
  const pattern = new RegExp(`^${GENERATED_START}([^\\n]+) -->$.*?^${GENERATED_END}$`, "gms");
  const filled = text.replace(pattern, (_section, name: string) => {
    found.push(name);
    return `${GENERATED_START}${name} -->\n\n${sections[name]}\n\n${GENERATED_END}`;
  });
  const [actual, expected] = [found, Object.keys(sections)].map((names) => names.toSorted().join(", "));
  if (actual !== expected) {
    throw new Error(`expected the generated sections ${expected}, got ${actual}`);
  }
  return filled;
}

export const isGenerated = ({ textBefore }: CodeBlock): boolean =>
  textBefore.lastIndexOf(GENERATED_START) > textBefore.lastIndexOf(GENERATED_END);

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
    if (target === undefined || /^[a-z]+:/.test(target)) {
      return match;
    }
    const [path = "", anchor] = target.split("#");
    return prefix + replace({ target, file: path === "" ? page : join(dirname(page), path), anchor });
  });
}

/** Describes each link of a page whose file or heading does not exist under `root`. */
export function findDeadLinks(root: string, page: string): string[] {
  const read = (file: string): string => readFileSync(join(root, file), "utf8");
  const findProblem = ({ file, anchor }: Link): string | undefined => {
    if (file.startsWith("..")) {
      return "leaves the repository";
    }
    if (!existsSync(join(root, file))) {
      return "no such file";
    }
    if (anchor === undefined) {
      return undefined;
    }
    const linked = statSync(join(root, file)).isDirectory() ? join(file, "README.md") : file;
    return findAnchors(read(linked)).includes(anchor) ? undefined : "no such heading";
  };
  const dead: string[] = [];
  replaceLinks(page, read(page), (link) => {
    const problem = findProblem(link);
    if (problem !== undefined) {
      dead.push(`${page}: ${link.target}: ${problem}`);
    }
    return link.target;
  });
  return dead;
}
