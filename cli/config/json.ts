/**
 * Parses JSON and records source positions. Like `wrangler deploy`, it accepts comments and trailing commas.
 */
import {
  findNodeAtLocation,
  getNodeValue,
  type Node,
  type ParseError,
  parseTree,
  printParseErrorCode,
} from "jsonc-parser";
import type { ProblemPath } from "../../shared/rules/parsing/rule-problem.ts";
import { isTable } from "../../shared/rules/parsing/rule-schema.ts";
import { fail } from "../terminal/run.ts";
import type { Position, PositionLookup } from "./positions.ts";
import { formatLookalikeHint } from "./text.ts";

/**
 * A top-level array is read as the field `rules`, so that the parser explains what to do with a list. Exits with a
 * one-line error if the text is invalid JSON, or is neither an object nor an array.
 */
export function readJson(
  file: string,
  text: string,
): { config: Record<string, unknown>; places: PositionLookup } {
  if (text.trim() === "") {
    fail(`${file}: the file is empty`);
  }

  const lines = findLineStarts(text);
  const failAt = (offset: number, reason: string): never => {
    const { line, column } = toPosition(lines, offset);
    return fail(`${file}, line ${line}, column ${column}: ${reason}${formatLookalikeHint(text, line)}`);
  };
  const errors: ParseError[] = [];
  const { root, value, duplicate } =
    parseJson(text, errors) ?? fail(`${file}: arrays and objects are nested too deeply`);
  const [error] = errors;
  if (error !== undefined) {
    failAt(error.offset, formatErrorCode(printParseErrorCode(error.error)));
  }
  const isList = Array.isArray(value);
  const config = isList ? { rules: value } : value;
  if (root === undefined || !isTable(config)) {
    return fail(`${file}: expected an object, such as { "rules": { … } }`);
  }
  if (duplicate !== undefined) {
    failAt(
      duplicate.offset,
      `${JSON.stringify(duplicate.value)} is a duplicate key, and only its last value would apply`,
    );
  }
  const find = (path: ProblemPath): Position | undefined => {
    const node = isList ? root : findClosestNode(root, path);
    return node && toPosition(lines, node.offset);
  };
  return { config, places: { find } };
}

/** `ValueExpected` → `value expected`. */
const formatErrorCode = (code: string): string => code.replace(/(?<=.)([A-Z])/g, " $1").toLowerCase();

interface ParsedJson {
  readonly root: Node | undefined;
  readonly value: unknown;
  /** The first key that repeats an earlier key of its object. */
  readonly duplicate: Node | undefined;
}

/** Returns `undefined` if the text is nested so deeply that the stack overflows. */
function parseJson(text: string, errors: ParseError[] = []): ParsedJson | undefined {
  try {
    const root = parseTree(text, errors, { allowTrailingComma: true });
    return { root, value: root && getNodeValue(root), duplicate: root && findDuplicateKeyNodes(root)[0] };
  } catch (error) {
    if (error instanceof RangeError) {
      return undefined;
    }
    throw error;
  }
}

/**
 * Returns a key that occurs twice in one object. Returns `undefined` if there is none, or if the text cannot
 * be parsed.
 */
export const findDuplicateKey = (text: string): string | undefined => parseJson(text)?.duplicate?.value;

/** Finds the keys that repeat an earlier key of the same object. */
function findDuplicateKeyNodes(node: Node): readonly Node[] {
  const inner = node.children ?? [];
  const keys = new Set<unknown>();
  const duplicates: Node[] = [];
  if (node.type === "object") {
    for (const { children: [key] = [] } of inner) {
      if (key === undefined) {
        continue;
      }
      if (keys.has(key.value)) {
        duplicates.push(key);
      }
      keys.add(key.value);
    }
  }
  for (const child of inner) {
    if (child.children !== undefined) {
      duplicates.push(...findDuplicateKeyNodes(child));
    }
  }
  return duplicates;
}

/** Returns the property or array item at a path. If it is missing, returns its closest existing ancestor. */
function findClosestNode(root: Node, path: ProblemPath): Node | undefined {
  for (let length = path.length; length > 0; length--) {
    const node = findNodeAtLocation(root, path.slice(0, length));
    if (node !== undefined) {
      return node.parent?.type === "property" ? node.parent : node;
    }
  }
  return undefined;
}

/** Returns the offset at which each line begins. */
const findLineStarts = (text: string): readonly number[] => [
  0,
  ...Array.from(text.matchAll(/\r\n|\r|\n/g), (found) => found.index + found[0].length),
];

function toPosition(lines: readonly number[], offset: number): Position {
  const after = lines.findIndex((start) => start > offset);
  const line = after < 0 ? lines.length : after;
  return { line, column: offset - (lines[line - 1] ?? 0) + 1 };
}
