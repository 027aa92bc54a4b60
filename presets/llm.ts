/** The entry `onecount/llm`: reads the token usage that a language model reports, from JSON responses and from streams. */
export { readTokenUsage } from "../worker/llm/read-usage.ts";
export { type TrackedResponse, trackTokenUsage } from "../worker/llm/track-usage.ts";
export type { TokenUsage } from "../worker/llm/usage-reader.ts";
