/**
 * Follows a name to its definition, through `const` declarations and the imports and exports of the project's own
 * modules. It throws `NotConstant` if the definition is known only at run time.
 */

import {
  findDeclaration,
  findInStatements,
  getChild,
  getChildren,
  getImportedName,
  getName,
  type NodePath,
  unwrap,
} from "../syntax/syntax.ts";
import type { SourceModule } from "./module.ts";
import type { ModuleGraph } from "./module-graph.ts";

/** An expression whose value is known only at run time. */
export class NotConstant extends Error {
  readonly at: NodePath;

  constructor(at: NodePath) {
    super("not a constant");
    this.at = at;
  }
}

/** Returns the result, or the error if the result depends on an expression that is not constant. */
export function attempt<T>(read: () => T): T | NotConstant {
  try {
    return read();
  } catch (error) {
    if (error instanceof NotConstant) {
      return error;
    }
    throw error;
  }
}

/** Returns the result, or `undefined` if it depends on an expression that is not constant. */
export function ifConstant<T>(read: () => T): T | undefined {
  const result = attempt(read);
  return result instanceof NotConstant ? undefined : result;
}

export function fail(at: NodePath): never {
  throw new NotConstant(at);
}

export const requireChild = (path: NodePath, field: string): NodePath => getChild(path, field) ?? fail(path);

/** Bounds the work for circular imports, and for constants that double at each step. */
const STEPS_MAX = 200_000;
const DEPTH_MAX = 64;

export class Resolver {
  protected readonly graph: ModuleGraph;
  #steps = 0;
  #depth = 0;

  constructor(graph: ModuleGraph) {
    this.graph = graph;
  }

  /**
   * Returns the expression, function or class that defines a value. A value from a package ends at its import
   * specifier, and so does a namespace. A global ends at its name.
   */
  resolve(expression: NodePath): NodePath {
    const path = unwrap(expression);
    return this.guard(path, () => this.resolveExpression(path));
  }

  protected resolveExpression(path: NodePath): NodePath {
    const declaration = path.node.type === "Identifier" ? findDeclaration(path) : undefined;
    return declaration === undefined ? path : this.resolveDeclaration(declaration, getName(path), path);
  }

  /** @param use the expression to report if the value is not constant */
  protected resolveDeclaration(declaration: NodePath, _name: string, use: NodePath): NodePath {
    const { type } = declaration.node;
    if (/^(?:ImportNamespaceSpecifier|FunctionDeclaration|ClassDeclaration)$/.test(type)) {
      return declaration;
    }
    if (type === "ImportSpecifier" || type === "ImportDefaultSpecifier") {
      return this.resolveImported(declaration, getImportedName(declaration), use);
    }
    // A variable that can be reassigned may hold anything.
    const isConstant =
      declaration.parent?.node.kind === "const" && getChild(declaration, "id")?.node.type === "Identifier";
    return this.resolve((isConstant && getChild(declaration, "init")) || fail(use));
  }

  /** @param specifier a specifier of an import or a re-export */
  protected resolveImported(specifier: NodePath, name: string, use: NodePath): NodePath {
    const module = this.findSource(specifier.parent ?? specifier);
    if (module === undefined) {
      return specifier.node.type === "ImportNamespaceSpecifier" ? fail(use) : specifier;
    }
    return this.findExport(module, name, use) ?? fail(use);
  }

  /** Returns the project's module that an import or a re-export names, or `undefined` for a package. */
  protected findSource(statement: NodePath): SourceModule | undefined {
    return this.graph.resolve(getName(getChild(statement, "source")), statement.module);
  }

  protected findExport(module: SourceModule, name: string, use: NodePath): NodePath | undefined {
    const statements = getChildren(module.program ?? fail(use), "body");
    const resolveLocal = (among: readonly NodePath[], local: string): NodePath | undefined => {
      const declaration = findInStatements(among, local);
      return declaration && this.resolveDeclaration(declaration, local, use);
    };
    const findIn = (statement: NodePath): NodePath | undefined => {
      const { type, source } = statement.node;
      if (type === "ExportDefaultDeclaration") {
        return name === "default" ? this.resolve(requireChild(statement, "declaration")) : undefined;
      }
      if (type === "ExportAllDeclaration") {
        const from = this.findSource(statement);
        return from === undefined ? undefined : this.findExport(from, name, use);
      }
      if (type !== "ExportNamedDeclaration") {
        return undefined;
      }
      const specifier = getChildren(statement, "specifiers").find(
        (each) => getName(getChild(each, "exported")) === name,
      );
      if (specifier === undefined) {
        return resolveLocal([statement], name);
      }
      const local = getName(getChild(specifier, "local"));
      return source ? this.resolveImported(specifier, local, use) : resolveLocal(statements, local);
    };
    // A module's own exports take precedence over those of `export *`.
    const isStar = ({ node }: NodePath): number => Number(node.type === "ExportAllDeclaration");
    for (const statement of [...statements].sort((a, b) => isStar(a) - isStar(b))) {
      const value = this.guard(use, () => findIn(statement));
      if (value !== undefined) {
        return value;
      }
    }
    return undefined;
  }

  protected guard<T>(at: NodePath, read: () => T): T {
    this.#steps += 1;
    if (this.#steps > STEPS_MAX || this.#depth >= DEPTH_MAX) {
      fail(at);
    }
    this.#depth += 1;
    try {
      return read();
    } finally {
      this.#depth -= 1;
    }
  }
}
