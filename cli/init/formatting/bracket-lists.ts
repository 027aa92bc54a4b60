/** Finds the lists that a formatter can spread over several lines, in JSON and in a module. */
import { type Node, parseTree } from "jsonc-parser";
import { parseModule } from "../../syntax/parse.ts";
import { getChildren, listNodes, type NodePath, type SyntaxNode, unwrap } from "../../syntax/syntax.ts";

interface Range {
  readonly start: number;
  readonly end: number;
}

/** An object, an array, the arguments of a call, or the names of an import. It has at least one item. */
export interface BracketList {
  /** The offsets of its brackets. */
  readonly open: number;
  readonly close: number;
  readonly items: readonly Range[];
  /** True for an array of several objects with several fields each, which formatters never keep on one line. */
  readonly isTable: boolean;
}

/** @param fieldCounts the number of fields of each item, which is 0 for anything but an object */
const isTable = (fieldCounts: readonly number[]): boolean =>
  fieldCounts.length > 1 && fieldCounts.every((count) => count > 1);

/** An outer list precedes the lists inside it. */
export function findJsonLists(text: string): readonly BracketList[] {
  const visit = ({ type, offset, length, children = [] }: Node): readonly BracketList[] => {
    const inner = children.flatMap(visit);
    if (type === "property" || children.length === 0) {
      return inner;
    }

    const items = children.map((child) => ({ start: child.offset, end: child.offset + child.length }));
    const counts = children.map((child) => (child.type === "object" ? (child.children?.length ?? 0) : 0));
    return [{ open: offset, close: offset + length - 1, items, isTable: isTable(counts) }, ...inner];
  };

  const root = parseTree(text, [], { allowTrailingComma: true });
  return root === undefined ? [] : visit(root);
}

/** An outer list precedes the lists inside it. */
export function findCodeLists(file: string, text: string): readonly BracketList[] {
  const node = parseModule(file, text).program as object as SyntaxNode;
  return listNodes({ node, parent: undefined, module: file }).flatMap((path): BracketList | [] => {
    const members = listMembers(path);
    const items = members.map(({ node }) => ({ start: Number(node.start), end: Number(node.end) }));
    const [first, last] = [items[0], items.at(-1)];
    if (first === undefined || last === undefined) {
      return [];
    }

    const before = /[[{(]\s*$/.exec(text.slice(Number(path.node.start), first.start))?.[0];
    const after = /^[\s,]*[\]})]/.exec(text.slice(last.end, Number(path.node.end)))?.[0];
    if (before === undefined || after === undefined) {
      return [];
    }

    const counts = members.map((member) => getChildren(member, "properties").length);
    return {
      open: first.start - before.length,
      close: last.end + after.length - 1,
      items,
      isTable: path.node.type === "ArrayExpression" && isTable(counts),
    };
  });
}

function listMembers(path: NodePath): readonly NodePath[] {
  switch (path.node.type) {
    case "ObjectExpression":
      return getChildren(path, "properties");
    case "ArrayExpression":
      return getChildren(path, "elements");
    case "ImportDeclaration": {
      // Formatters keep the import of a single name on one line.
      const specifiers = getChildren(path, "specifiers");
      return specifiers.length > 1 ? specifiers.filter(({ node }) => node.type === "ImportSpecifier") : [];
    }
    case "NewExpression":
    case "CallExpression": {
      // If the last argument is an object, formatters spread that object instead.
      const args = getChildren(path, "arguments");
      const endsInObject = args.slice(-1).some((last) => getChildren(unwrap(last), "properties").length > 0);
      return endsInObject ? [] : args;
    }
    default:
      return [];
  }
}
