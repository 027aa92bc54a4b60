/**
 * Removes the features of msgpackr that `shared/protocol/codec.ts` never turns on: records, shared structures, bundled
 * strings, structured cloning and the native string decoder. They are two thirds of the library, and a bundler cannot
 * drop them, because msgpackr reads its options at run time.
 *
 * `test/unit/tools/minify.test.ts` checks that the result reads and writes the same bytes as the whole library.
 */
import { readFile } from "node:fs/promises";
import { basename } from "node:path";
import type { AnyNode } from "acorn";
import type { Plugin } from "esbuild";
import { parseChunk } from "./syntax.ts";

interface Trimming {
  /** Expressions that always have the same value under our options, by that value. esbuild drops the dead branches. */
  readonly constants: Readonly<Record<string, readonly string[]>>;
  /** How the statements and methods begin that nothing needs afterwards. */
  readonly unused: readonly string[];
}

const TRIMMINGS: Readonly<Record<string, Trimming>> = {
  "pack.js": {
    constants: {
      true: [
        "this.useRecords === false",
        "this.variableMapSize || this.coercibleKeyAsNumber || this.skipValues",
      ],
      false: [
        ...[
          "packing",
          "checkUseRecords",
          "packr._writeStruct",
          "packr.bundleStrings",
          "packr.structuredClone",
        ],
        ...[
          "this.moreTypes",
          "this.useBigIntExtension",
          "this.coercibleKeyAsNumber",
          "this.mapAsEmptyObject",
        ],
        ...["(useFloat32 = this.useFloat32) > 0", "extension.write", "result"],
        ...[
          "encodeOptions & RESERVE_START_SPACE",
          "encodeOptions & REUSE_BUFFER_MODE",
          "encodeOptions & RESET_BUFFER_MODE",
        ],
      ],
      null: ["structures", "bundledStrings", "referenceMap"],
    },
    unused: [
      ...["const rebuildTransitions", "const saveState", "const resetStructures", "const writeStruct"],
      ...["const newRecord", "const insertNewRecord", "useBuffer(", "clearSharedData("],
      ...["if (maxSharedStructures > 8160)", "if (maxStructureId > 8256)"],
      ...["let defaultPackr", "export const pack", "export const encode", "export const { NEVER"],
    ],
  },
  "unpack.js": {
    constants: {
      true: ["currentUnpackr.mapsAsObjects"],
      false: [
        ...[
          "sequentialMode",
          "currentUnpackr._readStruct",
          "currentUnpackr.freezeData",
          "currentUnpackr.useFloat32 > 2",
        ],
        ...["currentUnpackr.allowArraysInMapKeys", "value == 0x72", "srcStringEnd >= position"],
      ],
      null: [
        ...[
          "structure",
          "bundledStrings",
          "currentUnpackr.int64AsType",
          "currentStructures.restoreStructures",
        ],
        // These only add speed for short ASCII strings. Their callers fall back to the general decoder.
        "shortStringInJS(length)",
        "longStringInJS(length)",
      ],
    },
    unused: [
      ...[
        "if (src) {",
        "if (options.sequential",
        "if (options.structures)",
        "unpackMultiple(",
        "_mergeStructures(",
      ],
      ...["let structure = currentStructures[token", "classifyIncomplete(error);", "for (let i = 0; i < 256"],
      ...["0x42", "0x62", "0x65", "0x69", "0x70", "0x73", "0x74", "0x78"].map(
        (type) => `currentExtensions[${type}] =`,
      ),
      ...["let errors", "let glbl", "let f32Array", "let u8Array", "export function roundFloat32"],
      ...["var defaultUnpackr", "export const unpack", "export const decode"],
    ],
  },
};

function trim(text: string, { constants, unused }: Trimming, path: string): string {
  const { parents, scopes, code } = parseChunk(text);
  const reads = new Set<unknown>(
    scopes.flatMap(({ references }) =>
      references.filter((use) => use.isReadOnly()).map((use) => use.identifier),
    ),
  );
  const isRead = (node: AnyNode, parent: AnyNode): boolean =>
    node.type === "Identifier"
      ? reads.has(node)
      : node.type.endsWith("Expression") && !(parent.type === "AssignmentExpression" && parent.left === node);
  const values = new Map(
    Object.entries(constants).flatMap(([value, expressions]) =>
      expressions.map((one) => [one, value] as const),
    ),
  );
  const missing = new Set([...values.keys(), ...unused]);
  let editedUpTo = 0;
  for (const [node, parent] of [...parents].sort(([a], [b]) => a.start - b.start)) {
    if (node.start < editedUpTo) continue;
    const source = text.slice(node.start, node.end);
    const isStatement = /(?:Statement|Declaration|MethodDefinition)$/.test(node.type);
    const match = isStatement ? unused.find((start) => source.startsWith(start)) : source;
    const replacement = isStatement ? ";" : isRead(node, parent) ? values.get(source) : undefined;
    if (match === undefined || replacement === undefined) continue;
    code.update(node.start, node.end, replacement);
    missing.delete(match);
    editedUpTo = node.end;
  }
  if (missing.size > 0)
    throw new Error(
      `${path} has changed. Review scripts/minify/msgpackr.ts, which expects: ${[...missing].join(", ")}`,
    );
  const map = code.generateMap({ source: basename(path), includeContent: true, hires: "boundary" });
  return `${code}\n//# sourceMappingURL=${map.toUrl()}`;
}

export const trimMsgpackr: Plugin = {
  name: "trim-msgpackr",
  setup: ({ onLoad }) =>
    onLoad({ filter: /[/\\]msgpackr[/\\](?:un)?pack\.js$/ }, async ({ path }) => ({
      contents: trim(await readFile(path, "utf8"), TRIMMINGS[basename(path)] as Trimming, path),
    })),
};
