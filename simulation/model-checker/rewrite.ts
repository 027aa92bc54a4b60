/**
 * JavaScript hides state in two places: private fields, and the variables that a closure has captured. The model
 * checker has to compare and restore all state, so it rewrites each module to expose both. Nothing else changes, and no
 * field is named here.
 *
 *    this.#spent         ──▶   this.$spent$120                  120: where its class begins
 *    () => (ran = true)  ──▶   $open(() => (ran = true), "file:34", () => [ran], ($) => { ran = $[0]; })
 */
import { parse } from "@babel/parser";

/** What `$open` adds to a closure. */
export interface Opened {
  /** The closure's position in the source. */
  $site: string;
  $read: () => unknown[];
  $write: (values: readonly unknown[]) => void;
}

export function open(
  closure: () => unknown,
  site: string,
  read: Opened["$read"],
  write: Opened["$write"],
): object {
  const opened = closure as typeof closure & Opened;
  opened.$site = site;
  opened.$read = read;
  opened.$write = write;
  return opened;
}

/** The name that a field has in the source. */
export const getSourceName = (field: string): string => field.replace(/^\$(.+)\$\d+$/, "#$1");

interface Syntax {
  readonly type: string;
  readonly start: number;
  readonly end: number;
  readonly [field: string]: unknown;
}

/** Variables by name, and whether each can be assigned. */
type Variables = Map<string, boolean>;

interface Change {
  readonly start: number;
  readonly end: number;
  readonly text: string;
}

/**
 * These methods do not retain their callback, so rewriting it would only cost time. A snapshot throws on any closure
 * that was not rewritten.
 */
const SYNCHRONOUS_METHODS =
  /^(map|flatMap|filter|find(Last)?(Index)?|some|every|reduce|forEach|sort|toSorted|from)$/;
const HAS_SCOPE = /Function|Method$|^(Block|Switch|For(In|Of)?)Statement$|^CatchClause$/;
const IS_CLOSURE = /FunctionExpression$/;

const listNodes = (value: unknown): Syntax[] =>
  [value].flat().filter((one): one is Syntax => typeof (one as Syntax | null | undefined)?.type === "string");

/** The names that a parameter or the left side of a declaration binds. */
function listNames(pattern: Syntax): string[] {
  if (pattern.type === "Identifier") {
    return [pattern.name as string];
  }
  const { properties, elements, value, left, argument } = pattern;
  return listNodes(properties ?? elements ?? value ?? left ?? argument).flatMap(listNames);
}

function listDeclared(scope: Syntax): Variables {
  const variables: Variables = new Map();
  for (const name of listNodes(scope.params ?? scope.param).flatMap(listNames)) {
    variables.set(name, true);
  }
  const inCases = listNodes(scope.cases).flatMap(({ consequent }) => listNodes(consequent));
  for (const statement of [...listNodes(scope.body), ...listNodes(scope.init ?? scope.left), ...inCases]) {
    if (!statement.type.endsWith("Declaration")) {
      continue;
    }
    const isAssignable = statement.kind === "let" || statement.kind === "var";
    for (const { id } of listNodes(statement.declarations ?? statement)) {
      for (const name of listNodes(id).flatMap(listNames)) {
        variables.set(name, isAssignable);
      }
    }
  }
  return variables;
}

/** @param code JavaScript, without types */
export function rewrite(code: string, file: string): string {
  const changes: Change[] = [];
  /** Outermost first. The module's scope is omitted, because its variables belong to no world. */
  const scopes: Variables[] = [];
  const closures: { readonly depth: number; readonly captured: Variables }[] = [];

  function use(name: string): void {
    const depth = scopes.findLastIndex((scope) => scope.has(name));
    if (depth < 0) {
      return;
    }
    for (const closure of closures) {
      if (closure.depth > depth) {
        closure.captured.set(name, scopes[depth]?.get(name) === true);
      }
    }
  }

  function visit(node: Syntax, parent: Syntax, classAt: number): void {
    const { type, start, end } = node;
    if (type === "PrivateName") {
      changes.push({ start, end, text: `$${code.slice(start + 1, end)}$${classAt}` });
      return;
    }
    if (type === "Identifier") {
      use(node.name as string);
    }
    if (type === "ThisExpression") {
      use("this");
    }
    const method = (parent.callee as { property?: { name?: string } } | undefined)?.property?.name ?? "";
    const isClosure = IS_CLOSURE.test(type) && !SYNCHRONOUS_METHODS.test(method);
    if (isClosure) {
      closures.push({ depth: scopes.length, captured: new Map() });
      changes.push({ start, end: start, text: "$open(" });
    }
    const variables: Variables = HAS_SCOPE.test(type) ? listDeclared(node) : new Map();
    if (/^Function|Method$|^ClassBody$/.test(type)) {
      variables.set("this", false);
    }
    scopes.push(variables);
    for (const [field, value] of Object.entries(node)) {
      for (const child of listNodes(value)) {
        const isLabel = /^(key|property|label)$/.test(field) && node.computed !== true;
        if (!isLabel || child.type !== "Identifier") {
          visit(child, node, type === "ClassBody" ? start : classAt);
        }
      }
    }
    scopes.pop();
    if (!isClosure) {
      return;
    }
    const captured = [...(closures.pop()?.captured ?? [])];
    const writes = captured.map(([name, isAssignable], at) => (isAssignable ? `${name} = $[${at}];` : ""));
    const read = `() => [${captured.map(([name]) => name)}]`;
    changes.push({ start: end, end, text: `, "${file}:${start}", ${read}, ($) => {${writes.join("")}})` });
  }

  const [program] = listNodes(parse(code, { sourceType: "module", attachComment: false }).program) as [
    Syntax,
  ];
  visit(program, program, 0);
  let [text, done] = ["", 0];
  for (const change of changes.sort((one, other) => one.start - other.start)) {
    text += code.slice(done, change.start) + change.text;
    done = change.end;
  }
  return text + code.slice(done);
}
