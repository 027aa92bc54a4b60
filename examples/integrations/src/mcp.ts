import { type CallToolResult, createMcpHandler, McpServer } from "@modelcontextprotocol/server";
import { createLimiter, type Key, type RuleName } from "onecount";
import { z } from "zod";

export { KeyOwner } from "onecount";

const limiter = createLimiter({
  rules: {
    search: { match: false, limit: 60, window: "1m" },
    reports: { match: false, limit: 3, window: "1h" },
  },
});

/** Returns a tool error if the client is over the limit. */
async function checkLimit(rule: RuleName<typeof limiter>, key: Key): Promise<CallToolResult | undefined> {
  const { success, retryAfter } = await limiter.limit(rule, key);
  if (success) return undefined;
  const text =
    retryAfter > 0 ? `Rate limit exceeded. Try again in ${retryAfter} seconds.` : "Rate limit exceeded.";
  return { isError: true, content: [{ type: "text", text }] };
}

function createServer(key: Key): McpServer {
  const server = new McpServer({ name: "reports", version: "1.0.0" });
  server.registerTool("search", { inputSchema: z.object({ query: z.string() }) }, async ({ query }) => {
    const error = await checkLimit("search", key);
    return error ?? { content: [{ type: "text", text: `Results for ${query}` }] };
  });
  server.registerTool(
    "create_report",
    { inputSchema: z.object({ topic: z.string() }) },
    async ({ topic }) => {
      const error = await checkLimit("reports", key);
      return error ?? { content: [{ type: "text", text: `A report on ${topic}` }] };
    },
  );
  return server;
}

export default {
  fetch: (request: Request) => createMcpHandler(() => createServer(request)).fetch(request),
};
