/** One file of a project. It is read and parsed at most once, and only when that is needed. */
import { readFileSync } from "node:fs";
import { parseModule, type SyntaxTree } from "../syntax/parse.ts";
import { getSpecifier, listNodes, type NodePath, type SyntaxNode } from "../syntax/syntax.ts";
import { decodeText } from "../terminal/text.ts";

/**
 * Matches comments and template literals, which are stripped because they may contain text that looks like
 * code. Strings are captured and kept, because they may contain text that looks like a comment.
 */
const COMMENTS = /("(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])*')|`(?:\\.|[^`\\])*`|\/\/.*|\/\*[\s\S]*?\*\//g;
const SCRIPT_FILE = /\.[cm]?[jt]sx?$/;

export class SourceModule {
  /** The absolute path. */
  readonly path: string;
  #text: string | undefined;
  #code: string | undefined;
  #parsed: { readonly tree: SyntaxTree | undefined } | undefined;

  constructor(path: string) {
    this.path = path;
  }

  /** Empty if the file is unreadable. A bundler cannot include such a file either. */
  get text(): string {
    this.#text ??= orUndefined(() => decodeText(readFileSync(this.path))) ?? "";
    return this.#text;
  }

  /**
   * The text without comments and the contents of literals, for searches that must also work on a module with a
   * syntax error, or on a large generated one. Empty if the file is not JavaScript or TypeScript.
   */
  get code(): string {
    this.#code ??= SCRIPT_FILE.test(this.path) ? this.#removeLiteralText().replace(COMMENTS, "$1") : "";
    return this.#code;
  }

  /** `undefined` if the module has a syntax error, which the bundler reports. */
  get tree(): SyntaxTree | undefined {
    // JSON is read as one expression. The bracket moves only the columns of the first line.
    this.#parsed ??= {
      tree: orUndefined(() =>
        parseModule(this.path, this.path.endsWith(".json") ? `(${this.text}\n)` : this.text),
      ),
    };
    return this.#parsed.tree;
  }

  /** The root of `tree`, in the form that the helpers for walking a tree take. */
  get program(): NodePath | undefined {
    const node = this.tree?.program as SyntaxNode | undefined;
    return node && { node, parent: undefined, module: this.path };
  }

  /** Returns every node at any depth, or none if the module has a syntax error. */
  listNodes(): readonly NodePath[] {
    const { program } = this;
    return program === undefined ? [] : listNodes(program);
  }

  /**
   * Empties the literals whose text could be mistaken for code: strings, regular expressions and text in JSX.
   * Module specifiers are kept, and so are single words, which may be the names of properties. A module that
   * does not mention the package is not parsed for this.
   */
  #removeLiteralText(): string {
    const { text } = this;
    if (!text.includes("onecount")) {
      return text;
    }
    const literals = this.listNodes()
      .filter(({ node, parent }) =>
        node.type === "StringLiteral"
          ? !/^\w*$/.test(String(node.value)) && (parent && getSpecifier(parent))?.node !== node
          : node.type === "RegExpLiteral" || node.type === "JSXText",
      )
      .map(({ node }) => ({ start: Number(node.start), end: Number(node.end) }))
      .sort((a, b) => a.start - b.start);
    const pieces = literals.map(({ start }, index) => text.slice(literals[index - 1]?.end ?? 0, start));
    return [...pieces, text.slice(literals.at(-1)?.end ?? 0)].join('""');
  }
}

function orUndefined<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch {
    return undefined;
  }
}
