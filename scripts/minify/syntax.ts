/** A parsed module of the package, and its edits. */
import { type AnyNode, type Program, parse, type Token } from "acorn";
import { analyze, type Scope } from "eslint-scope";
import MagicString from "magic-string";

export interface Chunk {
  readonly program: Program;
  readonly tokens: readonly Token[];
  /** Every node with its parent. A node comes before its children. */
  readonly parents: ReadonlyMap<AnyNode, AnyNode>;
  /** The global scope, the module's scope, and then the nested ones. */
  readonly scopes: readonly Scope[];
  readonly code: MagicString;
}

const isNode = (value: unknown): value is AnyNode => typeof (value as AnyNode | null)?.type === "string";

export function parseChunk(text: string): Chunk {
  const tokens: Token[] = [];
  const program = parse(text, { ecmaVersion: "latest", sourceType: "module", ranges: true, onToken: tokens });
  const parents = new Map<AnyNode, AnyNode>();
  const visit = (parent: AnyNode): void => {
    for (const child of Object.values(parent).flat().filter(isNode)) {
      parents.set(child, parent);
      visit(child);
    }
  };
  visit(program);
  const { scopes } = analyze(program as never, { ecmaVersion: 2022, sourceType: "module" });
  return { program, tokens, parents, scopes, code: new MagicString(text) };
}
