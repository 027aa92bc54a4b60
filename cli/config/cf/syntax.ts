/** Finds the settings in the text of a `cloudflare.config.ts`, in the shapes that `cf init` and `cf migrate` write. */
import { parseModule } from "../../syntax/parse.ts";
import {
  findDeclaration,
  getChild,
  getChildren,
  getName,
  listNodes,
  type NodePath,
  type SyntaxNode,
  unwrap,
} from "../../syntax/syntax.ts";
import type { CfContext } from "./evaluate.ts";

/** Returns `undefined` for invalid text. Evaluating the file reports the reason. */
export function parseProgram(text: string): NodePath | undefined {
  try {
    const node = parseModule("config.ts", text).program as object as SyntaxNode;
    return { node, parent: undefined, module: "" };
  } catch {
    return undefined;
  }
}

/** Matches `ctx.mode` and a destructured `mode`. */
const isContextField = (path: NodePath | undefined, name: keyof CfContext): boolean =>
  (path?.node.type === "Identifier" || path?.node.type === "MemberExpression") &&
  getName(getChild(path, "property") ?? path) === name;

/** Lists the strings that the program compares its mode with. */
export function listModes(program: NodePath): readonly string[] {
  const compared = listNodes(program).flatMap((path) => {
    if (isContextField(getChild(path, "discriminant"), "mode")) {
      return getChildren(path, "cases").flatMap((branch) => getChildren(branch, "test"));
    }
    const sides = /^[!=]==?$/.test(String(path.node.operator))
      ? [...getChildren(path, "left"), ...getChildren(path, "right")]
      : [];
    return sides.some((side) => isContextField(side, "mode")) ? sides : [];
  });
  return compared.filter(({ node }) => node.type === "StringLiteral").map(getName);
}

/** Stops at constants that refer to each other. */
const STEPS_MAX = 20;

/** Follows constants, `defineConfig` and functions to the expression that gives the value in this context. */
function resolveValue(start: NodePath, context: CfContext): NodePath {
  let path = unwrap(start);
  for (let step = 0; step < STEPS_MAX; step++) {
    const next = findNextValue(path, context);
    if (next === undefined) {
      break;
    }
    path = unwrap(next);
  }
  return path;
}

function findNextValue(path: NodePath, context: CfContext): NodePath | undefined {
  if (path.node.type === "Identifier") {
    const declaration = findDeclaration(path);
    const isConstant = declaration?.parent?.node.kind === "const";
    return isConstant && getChild(declaration, "id")?.node.type === "Identifier"
      ? getChild(declaration, "init")
      : undefined;
  }
  if (/^define(?:Config|Worker)$/.test(getName(getChild(path, "callee")))) {
    return getChild(path, "arguments");
  }
  const body = path.node.type.includes("Function") ? getChild(path, "body") : undefined;
  return body?.node.type === "BlockStatement" ? findReturned([body], context) : body;
}

/** Returns `undefined` if anything other than the context could choose what the statements return. */
function findReturned([first, ...rest]: readonly NodePath[], context: CfContext): NodePath | undefined {
  switch (first?.node.type) {
    case "ReturnStatement":
      return getChild(first, "argument");
    case "VariableDeclaration":
      return findReturned(rest, context);
    case "BlockStatement":
      return findReturned([...getChildren(first, "body"), ...rest], context);
    case "IfStatement": {
      if (!isContextField(getChild(first, "test"), "isPreview")) {
        return undefined;
      }
      const branch = getChildren(first, context.isPreview ? "consequent" : "alternate");
      return findReturned([...branch, ...rest], context);
    }
    case "SwitchStatement": {
      if (!isContextField(getChild(first, "discriminant"), "mode")) {
        return undefined;
      }
      const cases = getChildren(first, "cases");
      const labels = cases.map((branch) => getChild(branch, "test"));
      if (labels.some((label) => label !== undefined && label.node.type !== "StringLiteral")) {
        return undefined;
      }
      const modes = labels.map((label) => label?.node.value);
      const start = modes.indexOf(modes.includes(context.mode) ? context.mode : undefined);
      const taken = start === -1 ? [] : cases.slice(start);
      return findReturned(
        [...taken.flatMap((branch) => getChildren(branch, "consequent")), ...rest],
        context,
      );
    }
    default:
      return undefined;
  }
}

export interface Setting {
  /** The expression of the deepest part of the path that the text has. */
  readonly value: NodePath;
  /** The property or the item that has the value. */
  readonly holder: NodePath;
  /** The rest of the path. */
  readonly missing: readonly string[];
}

/** @param at a key path in the evaluated default export */
export function findSetting(
  program: NodePath,
  context: CfContext,
  at: readonly string[],
): Setting | undefined {
  let holder = getChildren(program, "body")
    .filter(({ node }) => node.type === "ExportDefaultDeclaration")
    .flatMap((statement) => getChildren(statement, "declaration"))[0];
  for (let depth = 0; holder !== undefined; depth++) {
    const value = resolveValue(getChild(holder, "value") ?? holder, context);
    const key = at[depth];
    const inner = key === undefined ? undefined : findMember(value, key);
    if (inner === undefined) {
      return { value, holder, missing: at.slice(depth) };
    }
    holder = inner;
  }
  return undefined;
}

function findMember(value: NodePath, key: string): NodePath | undefined {
  if (value.node.type === "ArrayExpression") {
    return getChildren(value, "elements")[Number(key)];
  }
  const callee = getChild(value, "callee");
  // `bindings.json(x)` is `{ type: "json", value: x }`.
  if (callee !== undefined) {
    return key === "value" && /^(?:json|text)$/.test(getName(getChild(callee, "property")))
      ? getChild(value, "arguments")
      : undefined;
  }
  return [...getChildren(value, "properties")]
    .reverse()
    .find((property) => property.node.computed === false && getName(getChild(property, "key")) === key);
}

/** Whether the file is known to have only settings of the account, as it may in a Wrangler project. */
export function lacksWorker(text: string): boolean {
  const program = parseProgram(text);
  const setting = program && findSetting(program, { mode: undefined, isPreview: false }, ["worker"]);
  return (
    setting?.missing.length === 1 &&
    setting.value.node.type === "ObjectExpression" &&
    getChildren(setting.value, "properties").every(({ node }) => node.computed === false)
  );
}
