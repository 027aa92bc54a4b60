/**
 * Evaluates constant expressions in a project's source without running it.
 *
 * Besides the names that `Resolver` follows, it reads JSON files, property access, destructuring, spreads and arithmetic.
 * Anything else throws `NotConstant`, and so does a constant that its module modifies.
 */

import {
  findDeclaration,
  getChild,
  getChildren,
  getName,
  type NodePath,
  type SyntaxNode,
  unwrap,
} from "../syntax/syntax.ts";
import type { SourceModule } from "./module.ts";
import { fail, Resolver, requireChild } from "./resolver.ts";

const MUTATING_METHODS = /^(?:push|pop|shift|unshift|splice|fill|sort|reverse|copyWithin)$/;

const OPERATORS: Readonly<Record<string, (left: number, right: number) => number>> = {
  "+": (left, right) => left + right,
  "-": (left, right) => left - right,
  "*": (left, right) => left * right,
  "/": (left, right) => left / right,
  "**": (left, right) => left ** right,
};

/** A method is its own value. */
const getValue = (property: NodePath): NodePath => getChild(property, "value") ?? property;

/** For `Object.freeze(…)`, returns `["Object", "freeze"]`. */
function getMethodCall(path: NodePath): readonly [object: string, method: string] | undefined {
  const callee = path.node.type === "CallExpression" ? getChild(path, "callee") : undefined;
  return callee?.node.type === "MemberExpression"
    ? [getName(getChild(callee, "object")), getName(getChild(callee, "property"))]
    : undefined;
}

/** Returns the expression that this node modifies, such as `rules.api.limit` in `rules.api.limit = 5`. */
function getModifiedExpression(path: NodePath): NodePath | undefined {
  const { type, operator } = path.node;
  if (type === "AssignmentExpression") {
    return getChild(path, "left");
  }
  if (type === "UpdateExpression" || operator === "delete") {
    return getChild(path, "argument");
  }
  const [object, method = ""] = getMethodCall(path) ?? [];
  if (object === "Object" && method === "assign") {
    return getChild(path, "arguments");
  }
  return MUTATING_METHODS.test(method) ? getChild(path, "callee") : undefined;
}

function getRootObject(path: NodePath): NodePath {
  const inner = unwrap(path);
  return inner.node.type === "MemberExpression" ? getRootObject(requireChild(inner, "object")) : inner;
}

export class ConstantReader extends Resolver {
  readonly #modifiedDeclarations = new Map<string, ReadonlySet<SyntaxNode | undefined>>();

  /** Returns the value of one property, or `undefined` if the object has none. It reads no earlier property. */
  getProperty(object: NodePath, name: string): NodePath | undefined {
    for (const property of [...this.#getMembers(object, "ObjectExpression", "properties")].reverse()) {
      if (property.node.type === "SpreadElement") {
        const value = this.guard(property, () => this.getProperty(requireChild(property, "argument"), name));
        if (value !== undefined) {
          return value;
        }
      } else if (this.#getKey(property, "key") === name) {
        return getValue(property);
      }
    }
    return undefined;
  }

  /** Returns the values of an object by name. The parent of each value is its property. */
  getProperties(object: NodePath): ReadonlyMap<string, NodePath> {
    return new Map(
      this.#getMembers(object, "ObjectExpression", "properties").flatMap((property) =>
        property.node.type === "SpreadElement"
          ? this.guard(property, () => [...this.getProperties(requireChild(property, "argument"))])
          : [[this.#getKey(property, "key"), getValue(property)] as const],
      ),
    );
  }

  getItems(array: NodePath): readonly NodePath[] {
    return this.#getMembers(array, "ArrayExpression", "elements").flatMap((item) =>
      this.guard(item, () =>
        item.node.type === "SpreadElement" ? this.getItems(requireChild(item, "argument")) : [item],
      ),
    );
  }

  evaluate(expression: NodePath): unknown {
    const path = this.resolve(expression);
    return this.guard(path, () => this.#evaluateResolved(path));
  }

  #evaluateResolved(path: NodePath): unknown {
    const { type, value, operator } = path.node;
    const evaluateField = (field: string): unknown => this.evaluate(requireChild(path, field));
    switch (type) {
      case "StringLiteral":
      case "NumericLiteral":
      case "BooleanLiteral":
        return value;
      case "NullLiteral":
        return null;
      case "Identifier":
        return getName(path) === "undefined" ? undefined : fail(path);
      case "ArrayExpression":
        return this.getItems(path).map((item) => this.evaluate(item));
      case "ObjectExpression":
        return Object.fromEntries(
          Array.from(this.getProperties(path), ([name, item]) => [name, this.evaluate(item)]),
        );
      case "TemplateLiteral": {
        const texts = getChildren(path, "quasis").map(
          ({ node }) => (node.value as { cooked: string }).cooked,
        );
        return String.raw(
          { raw: texts },
          ...getChildren(path, "expressions").map((part) => this.#evaluateText(part)),
        );
      }
      case "UnaryExpression": {
        const argument = evaluateField("argument");
        return operator === "-" && typeof argument === "number" ? -argument : fail(path);
      }
      case "BinaryExpression": {
        const [left, right, calculate] = [
          evaluateField("left"),
          evaluateField("right"),
          OPERATORS[String(operator)],
        ];
        if (typeof left === "number" && typeof right === "number" && calculate) {
          return calculate(left, right);
        }
        return operator === "+" ? toText(left, path) + toText(right, path) : fail(path);
      }
      default:
        return fail(path);
    }
  }

  #evaluateText(path: NodePath): string {
    return toText(this.evaluate(path), path);
  }

  #getMembers(expression: NodePath, type: string, field: string): readonly NodePath[] {
    const path = this.resolve(expression);
    return path.node.type === type ? getChildren(path, field) : fail(path);
  }

  #getKey(path: NodePath, field: "key" | "property"): string {
    const key = requireChild(path, field);
    return path.node.computed === true ? this.#evaluateText(key) : getName(key);
  }

  protected override resolveExpression(path: NodePath): NodePath {
    if (path.node.type === "MemberExpression") {
      return this.#resolveMember(requireChild(path, "object"), this.#getKey(path, "property"), path);
    }
    const isFrozen = getMethodCall(path)?.join(".") === "Object.freeze";
    return isFrozen ? this.resolve(requireChild(path, "arguments")) : super.resolveExpression(path);
  }

  protected override resolveDeclaration(declaration: NodePath, name: string, use: NodePath): NodePath {
    if (this.#isModified(declaration) || declaration.node.type === "ClassDeclaration") {
      return fail(use);
    }
    const pattern = declaration.parent?.node.kind === "const" ? getChild(declaration, "id") : undefined;
    if (pattern?.node.type !== "ObjectPattern") {
      return super.resolveDeclaration(declaration, name, use);
    }
    const value = getChild(declaration, "init") ?? fail(use);
    const property = getChildren(pattern, "properties").find(
      (each) => getName(getChild(each, "value")) === name,
    );
    return this.#resolveMember(value, this.#getKey(property ?? fail(use), "key"), use);
  }

  protected override findExport(module: SourceModule, name: string, use: NodePath): NodePath | undefined {
    if (!module.path.endsWith(".json")) {
      return super.findExport(module, name, use);
    }
    const value = requireChild(getChild(module.program ?? fail(use), "body") ?? fail(use), "expression");
    return name === "default" ? unwrap(value) : this.#resolveMember(value, name, use);
  }

  #resolveMember(object: NodePath, name: string, use: NodePath): NodePath {
    const resolved = this.resolve(object);
    if (resolved.node.type === "ImportNamespaceSpecifier") {
      return this.resolveImported(resolved, name, use);
    }
    return this.resolve(this.getProperty(resolved, name) ?? fail(use));
  }

  #isModified({ module, node }: NodePath): boolean {
    const modified = this.#modifiedDeclarations.getOrInsertComputed(module, () => {
      const nodes = this.graph.get(module).listNodes();
      const targets = nodes.flatMap((path) => getModifiedExpression(path) ?? []);
      return new Set(targets.map((target) => findDeclaration(getRootObject(target))?.node));
    });
    return modified.has(node);
  }
}

const toText = (value: unknown, at: NodePath): string =>
  typeof value === "string" || typeof value === "number" ? String(value) : fail(at);
