/** The oldest Node that the CLI runs on, as in `engines` of package.json. An older one silently drops parts of a zstd log. */
export const MIN_NODE = "26.10";

/** Returns why the CLI cannot run on this version of Node, or `undefined` if it can. */
export function findNodeProblem(version: string): string | undefined {
  return version.localeCompare(MIN_NODE, "en", { numeric: true }) < 0
    ? `Node ${MIN_NODE} or newer is required, and this is ${version}. In Workers Builds, choose the version with a file .node-version`
    : undefined;
}
