/**
 * Removes comments from the package's modules.
 *
 * esbuild keeps the comments inside classes and object literals unless it minifies whitespace, and they would add
 * 40 KiB to a Worker that is not minified. The build cannot minify whitespace, because that also removes the
 * annotations that users' bundlers need for tree shaking.
 */
import { parse } from "@babel/parser";

/** Matches the comments that tools read. */
const DIRECTIVE = /^\s*(?:@__PURE__|@__NO_SIDE_EFFECTS__|# sourceMappingURL=\S+)\s*$/;

/** Replaces comments with spaces. The code keeps its lines and columns, so its source map stays valid. */
export function removeComments(code: string): string {
  let result = "";
  for (const { value, start, end } of parse(code, { sourceType: "module", attachComment: false }).comments ??
    []) {
    if (!DIRECTIVE.test(value)) {
      result += code.slice(result.length, start) + code.slice(start, end).replace(/[^\n]/g, " ");
    }
  }
  return result + code.slice(result.length);
}
