/**
 * Leaves out the features of msgpackr that `shared/protocol/codec.ts` never turns on: records, bundled strings, structured
 * cloning and the native string decoder. They are half of the library. A bundler cannot drop them, because msgpackr reads its
 * options at run time.
 *
 * Only dead branches go, so the result writes the same bytes. It refuses to read msgpackr's private extensions, which no
 * release has written. `test/unit/scripts/msgpackr.test.ts` compares it with the whole library.
 */
import { readFile } from "node:fs/promises";
import { basename } from "node:path";
import type { Plugin } from "esbuild";
import ts from "typescript-api";

/** What is dead in one file. Each entry is source text, with single spaces. */
interface DeadCode {
  /** Conditions, or operands of `&&` and `||` in them, that always hold under our options. */
  readonly alwaysTrue: readonly string[];
  readonly alwaysFalse: readonly string[];
  /** The beginnings of the statements and methods that only dead branches need. */
  readonly unused: readonly string[];
}

const ENCODER: DeadCode = {
  alwaysTrue: ["this.useRecords === false", "this.skipValues", "this.encodeUndefinedAsNil"],
  alwaysFalse: [
    "structures",
    "checkUseRecords",
    "packr._writeStruct",
    "bundledStrings",
    "packr.bundleStrings",
    "referenceMap",
    "this.moreTypes",
    "this.useBigIntExtension",
    "this.variableMapSize",
    "this.coercibleKeyAsNumber",
    "(useFloat32 = this.useFloat32) > 0",
    "options.structuredClone",
    "packr.structuredClone",
    "options.useRecords != false",
    "pendingNestedStructures",
    "this.mapAsEmptyObject",
    "this.setAsEmptyObject",
    "this.onInvalidDate",
    "this.largeBigIntToFloat",
    "this.largeBigIntToString",
    "encodeOptions & REUSE_BUFFER_MODE",
    "encodeOptions & RESET_BUFFER_MODE",
    "encodeOptions & RESERVE_START_SPACE",
    // Only a getter or `toJSON` could start to encode during an encoding, and messages are plain data.
    "packing",
    // Only custom extensions have `write`, or return bytes.
    "extension.write",
    "result",
  ],
  unused: [
    "let isSequential =",
    "let hasSharedStructures =",
    "let maxSharedStructures =",
    "if (maxSharedStructures",
    "let maxOwnStructures =",
    "if (maxOwnStructures",
    "let useTwoByteRecords =",
    "let sharedLimitId =",
    "let maxStructureId =",
    "if (maxStructureId > 8256)",
    "const saveState =",
    "const rebuildTransitions =",
    "const resetStructures =",
    "const writeStruct =",
    "const newRecord =",
    "const insertNewRecord =",
    "useBuffer(",
    "clearSharedData(",
    "let defaultPackr =",
    "export const pack =",
    "export const encode =",
    "export const { NEVER,",
  ],
};

/** Big integers, bundled strings, errors, references, pointers, sets, typed arrays and regular expressions. */
const PRIVATE_EXTENSIONS = ["0x42", "0x62", "0x65", "0x69", "0x70", "0x73", "0x74", "0x78"];

const DECODER: DeadCode = {
  alwaysTrue: ["currentUnpackr.mapsAsObjects", "this instanceof Unpackr"],
  alwaysFalse: [
    "options.sequential",
    "options.structures",
    "options.getStructures",
    "options.int64AsNumber",
    "this.structures",
    "currentUnpackr.copyBuffers",
    "sequentialMode",
    "structure",
    "currentStructures.restoreStructures",
    "currentUnpackr._readStruct",
    "bundledStrings",
    "currentUnpackr.freezeData",
    "currentUnpackr.useFloat32 > 2",
    "currentUnpackr.allowArraysInMapKeys",
    "currentUnpackr.int64AsType === 'number'",
    "currentUnpackr.int64AsType === 'string'",
    "currentUnpackr.int64AsType === 'auto'",
    // The definition of a record, which then counts as an unknown extension.
    "value == 0x72",
    // The codec passes a `Uint8Array`, and no options.
    "source.constructor === ArrayBuffer",
    "typeof options === 'object'",
    // No release has written a map whose keys are big integers.
    "typeof property === 'bigint'",
    "extension.read",
    // Only a custom extension can start to decode while another frame is being decoded.
    "src",
    // Only the native decoder reads strings ahead.
    "srcStringEnd >= position",
  ],
  unused: [
    "unpackMultiple(",
    "_mergeStructures(",
    "let structure = currentStructures[token & 0x3f]",
    // These add details to errors, which the codec discards.
    "classifyIncomplete(error);",
    "try { let remaining =",
    ...PRIVATE_EXTENSIONS.map((type) => `currentExtensions[${type}] =`),
    "let errors =",
    "export const typedArrays =",
    "let glbl =",
    "const builtinExtensions =",
    "for (let i = 0; i < 256; i++) { mult10[i] =",
    "let f32Array =",
    "let u8Array =",
    "var defaultUnpackr =",
    "export const unpack =",
    "export const unpackMultiple =",
    "export const decode =",
  ],
};

export const trimMsgpackr: Plugin = {
  name: "trim-msgpackr",
  setup({ onLoad }) {
    onLoad({ filter: /[/\\]msgpackr[/\\](?:un)?pack\.js$/ }, async ({ path }) => ({
      contents: trim(path, await readFile(path, "utf8"), basename(path) === "pack.js" ? ENCODER : DECODER),
    }));
  },
};

/**
 * Replaces the conditions with constants, so that esbuild drops their dead branches, and blanks the unused statements. The rest
 * keeps its lines and columns.
 */
function trim(path: string, code: string, dead: DeadCode): string {
  const missing = new Set([...dead.alwaysTrue, ...dead.alwaysFalse, ...dead.unused]);
  let result = "";

  const visit = (node: ts.Node): void => {
    const match = findMatch(node, dead);
    if (match === undefined) {
      node.forEachChild(visit);
      return;
    }
    missing.delete(match.entry);
    const blank = node.getText().replace(/[^\n]/g, " ");
    result += code.slice(result.length, node.getStart()) + match.replacement + blank.slice(1);
  };
  visit(ts.createSourceFile(path, code, ts.ScriptTarget.Latest, true));

  if (missing.size > 0) {
    throw new Error(`${path} has changed. scripts/msgpackr.ts expects: ${[...missing].join(", ")}`);
  }
  return result + code.slice(result.length);
}

interface Match {
  readonly entry: string;
  readonly replacement: "0" | "1" | ";";
}

function findMatch(node: ts.Node, { alwaysTrue, alwaysFalse, unused }: DeadCode): Match | undefined {
  const readText = (): string => node.getText().replace(/\s+/g, " ");

  if (ts.isStatement(node) || ts.isMethodDeclaration(node)) {
    const text = readText();
    const entry = unused.find((beginning) => text.startsWith(beginning));
    return entry === undefined ? undefined : { entry, replacement: ";" };
  }

  if (isCondition(node)) {
    const entry = readText();
    if (alwaysTrue.includes(entry)) {
      return { entry, replacement: "1" };
    }
    if (alwaysFalse.includes(entry)) {
      return { entry, replacement: "0" };
    }
  }
  return undefined;
}

const LOGICAL_OPERATORS = [ts.SyntaxKind.AmpersandAmpersandToken, ts.SyntaxKind.BarBarToken];

/** True if the node only chooses a branch, so that its exact value does not matter. */
function isCondition(node: ts.Node): boolean {
  const { parent } = node;
  if (ts.isSourceFile(node)) {
    return false;
  }
  if (ts.isIfStatement(parent)) {
    return parent.expression === node;
  }
  if (ts.isConditionalExpression(parent)) {
    return parent.condition === node;
  }

  const isOperand = ts.isBinaryExpression(parent) && LOGICAL_OPERATORS.includes(parent.operatorToken.kind);
  return (isOperand || ts.isParenthesizedExpression(parent)) && isCondition(parent);
}
