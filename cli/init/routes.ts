/** Finds the GET routes that appear in a Worker's main module. The starter rule limits one of them. */
import type { SyntaxTree } from "./code.ts";

/** Router methods that register a GET route, as in `app.get("/orders", …)`. */
const ROUTER_METHODS: readonly unknown[] = ["get", "all"];

interface Node {
  readonly type: string;
  readonly [field: string]: unknown;
}

const isNode = (value: unknown): value is Node =>
  typeof value === "object" && value !== null && typeof (value as Node).type === "string";

export interface Routes {
  /** Paths registered with a router, which handles no others. */
  readonly routed: readonly string[];
  /** Paths that the code compares against directly. It may handle others as well. */
  readonly compared: readonly string[];
}

/** Returns the paths in source order. */
export function findRoutes(tree: SyntaxTree): Routes {
  const routed: string[] = [];
  const compared: string[] = [];
  let base = "";
  const visit = (node: Node): void => {
    if (node.type === "CallExpression") {
      const name = getMemberName(node.callee);
      const path = getPathLiteral(Array.isArray(node.arguments) ? node.arguments[0] : undefined);
      if (path !== undefined && name === "basePath") base = path.replace(/\/$/, "");
      if (path !== undefined && ROUTER_METHODS.includes(name)) routed.push(path);
      if (name === "startsWith" && path?.endsWith("/")) compared.push(`${path}*`);
    } else if (node.type === "BinaryExpression" && /^===?$/.test(String(node.operator))) {
      const sides = [node.left, node.right];
      if (sides.some((side) => getMemberName(side) === "pathname" || isPathName(side)))
        compared.push(...sides.flatMap((side) => getPathLiteral(side) ?? []));
    } else if (node.type === "SwitchCase")
      compared.push(...[node.test].flatMap((test) => getPathLiteral(test) ?? []));
    for (const [field, value] of Object.entries(node)) {
      if (/[cC]omments$/.test(field)) continue;
      for (const inner of Array.isArray(value) ? value : [value]) if (isNode(inner)) visit(inner);
    }
  };
  visit(tree.program as unknown as Node);
  return { routed: routed.map((path) => base + path), compared };
}

const isPathName = (value: unknown): boolean =>
  isNode(value) && value.type === "Identifier" && /^path(?:name)?$/.test(String(value.name));

/** Returns the property name of a member expression: `pathname` for `url.pathname`. */
const getMemberName = (value: unknown): unknown =>
  isNode(value) && /MemberExpression$/.test(value.type) && isNode(value.property)
    ? value.property.name
    : undefined;

/** Returns the value of a string literal that starts with `/`. */
const getPathLiteral = (value: unknown): string | undefined =>
  isNode(value) && value.type === "StringLiteral" && String(value.value).startsWith("/")
    ? String(value.value)
    : undefined;
