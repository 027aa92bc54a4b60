/**
 * The options of a middleware that cannot keep an earlier middleware from rejecting a request under the same rule. The
 * Worker and `onecount check` both report them.
 */
export const DECIDING_OPTIONS = ["key", "skip", "onDenied"] as const;
