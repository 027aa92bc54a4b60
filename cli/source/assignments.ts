/** Finds out whether a `var` or `let` keeps the value with which it is declared. */
import { findDeclaration, findFunction, includeWrappers, type NodePath } from "../syntax/syntax.ts";

/** @param nodes all nodes of the variable's module */
export function isAssignedAgain(declaration: NodePath, name: string, nodes: readonly NodePath[]): boolean {
  const scope = findFunction(declaration).node;

  return nodes.some((path) => {
    const isOtherMention =
      path.node.type === "Identifier" && path.node.name === name && path.node !== declaration.node.id;
    if (!isOtherMention || !isWritten(path)) {
      return false;
    }

    // A `var` in a block belongs to the enclosing function.
    const target = findDeclaration(path);
    const isHoisted = target?.parent?.node.kind === "var" && findFunction(target).node === scope;
    return isHoisted || target?.node === declaration.node;
  });
}

function isWritten(identifier: NodePath): boolean {
  const { node, parent } = includeWrappers(identifier);
  switch (parent?.node.type) {
    case "AssignmentExpression":
    case "AssignmentPattern":
    case "ForInStatement":
    case "ForOfStatement":
      return parent.node.left === node;
    case "VariableDeclarator":
      return parent.node.id === node;
    case "ObjectProperty":
      return parent.node.value === node && parent.parent?.node.type === "ObjectPattern";
    case "ArrayPattern":
    case "RestElement":
    case "UpdateExpression":
      return true;
    default:
      return false;
  }
}
