/** Helpers for walking a syntax tree, and for finding the declaration that a name refers to. */

/** A node of Babel's syntax tree. Only the fields that are read here have a type. */
export interface SyntaxNode {
  readonly type: string;
  readonly loc?: { readonly start: { readonly line: number; readonly column: number } };
  readonly [field: string]: unknown;
}

/** A node and the nodes that contain it. */
export interface NodePath {
  readonly node: SyntaxNode;
  readonly parent: NodePath | undefined;
  /** The absolute path of the node's module. */
  readonly module: string;
}

const isNode = (value: unknown): value is SyntaxNode =>
  typeof (value as Partial<SyntaxNode> | null)?.type === "string";

/** Returns the nodes in a field. A hole in an array is omitted. */
export const getChildren = (parent: NodePath, field: string): readonly NodePath[] =>
  [parent.node[field]]
    .flat()
    .filter(isNode)
    .map((node) => ({ node, parent, module: parent.module }));

export const getChild = (parent: NodePath, field: string): NodePath | undefined =>
  getChildren(parent, field)[0];

/** Returns the text of an identifier or a literal, such as the key of a property. */
export const getName = (path: NodePath | undefined): string =>
  String(path?.node.name ?? path?.node.value ?? "");

/** Returns the node and all nodes inside it, in source order. It uses no recursion, because generated code can nest deeply. */
export function listNodes(root: NodePath): readonly NodePath[] {
  const nodes: NodePath[] = [];
  const pending = [root];
  for (let path = pending.pop(); path !== undefined; path = pending.pop()) {
    nodes.push(path);
    for (const field of Object.keys(path.node).reverse()) {
      for (const child of [...getChildren(path, field)].reverse()) {
        pending.push(child);
      }
    }
  }
  return nodes;
}

const WRAPPER = /^(?:Parenthesized|TSAs|TSSatisfies|TSNonNull)Expression$|^TSTypeAssertion$/;

/** Removes parentheses and TypeScript's `as`, `satisfies`, `!` and `<Type>`. */
export function unwrap(path: NodePath): NodePath {
  const inner = WRAPPER.test(path.node.type) ? getChild(path, "expression") : undefined;
  return inner === undefined ? path : unwrap(inner);
}

/** The opposite of `unwrap`: returns the outermost expression that has the same value. */
export const includeWrappers = (path: NodePath): NodePath =>
  path.parent !== undefined && WRAPPER.test(path.parent.node.type) ? includeWrappers(path.parent) : path;

/** Returns the function that contains a node, or else its module. */
export const findFunction = (path: NodePath): NodePath =>
  path.parent === undefined || "params" in path.node ? path : findFunction(path.parent);

/** Returns the names that a parameter or a destructuring pattern declares. */
export function listBoundNames(pattern: NodePath): readonly string[] {
  if (pattern.node.type === "Identifier") {
    return [getName(pattern)];
  }
  return ["properties", "elements", "value", "left", "argument", "parameter"]
    .flatMap((field) => getChildren(pattern, field))
    .flatMap(listBoundNames);
}

/** Returns the parts of a statement that declare names: variable declarators, import specifiers, a function or a class. */
function listDeclarations(statement: NodePath): readonly NodePath[] {
  switch (statement.node.type) {
    case "ExportNamedDeclaration":
      return getChildren(statement, "declaration").flatMap(listDeclarations);
    case "VariableDeclaration":
      return getChildren(statement, "declarations");
    case "ImportDeclaration":
      return getChildren(statement, "specifiers");
    default:
      return /^(?:Function|Class|TSEnum)Declaration$/.test(statement.node.type) ? [statement] : [];
  }
}

/** Finds the declaration of `name` among the statements. */
export const findInStatements = (statements: readonly NodePath[], name: string): NodePath | undefined =>
  statements.flatMap(listDeclarations).find((declaration) => {
    const pattern = getChild(declaration, "local") ?? getChild(declaration, "id");
    return pattern !== undefined && listBoundNames(pattern).includes(name);
  });

/** Finds the innermost declaration or parameter that an identifier refers to. Returns `undefined` for a global. */
export function findDeclaration(identifier: NodePath): NodePath | undefined {
  const name = getName(identifier);
  for (let scope = identifier.parent; scope !== undefined; scope = scope.parent) {
    const parameters = [...getChildren(scope, "params"), ...getChildren(scope, "param")];
    const statements = ["body", "init", "left", "consequent"].flatMap((field) => getChildren(scope, field));
    const declaration =
      findInStatements(statements, name) ?? parameters.find((each) => listBoundNames(each).includes(name));
    if (declaration !== undefined) {
      return declaration;
    }
  }
  return undefined;
}

/** Returns the module specifier of an import, a re-export, `import()` or `require()`. */
export function getSpecifier(path: NodePath): NodePath | undefined {
  if (path.node.type !== "CallExpression") {
    return getChild(path, "source");
  }
  return getName(getChild(path, "callee")) === "require" ? getChild(path, "arguments") : undefined;
}

/** Returns the name that a specifier of an import or a re-export takes from its module, or `*` for a namespace. */
export function getImportedName(specifier: NodePath): string {
  const { type } = specifier.node;
  if (type === "ImportDefaultSpecifier") {
    return "default";
  }
  if (type.endsWith("NamespaceSpecifier")) {
    return "*";
  }
  return getName(getChild(specifier, type === "ExportSpecifier" ? "local" : "imported"));
}
