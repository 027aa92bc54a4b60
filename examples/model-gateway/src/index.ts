import { createLimiter, toResponse } from "onecount";
import { createError, parseChatRequest } from "./chat-request.js";
import { requireUsage } from "./require-usage.js";

export { KeyOwner } from "onecount";

interface Env {
  readonly PROVIDER_URL: string;
  /** Your API key for the provider. */
  readonly PROVIDER_KEY?: string;
  /** Your clients' API keys, separated by spaces. */
  readonly CLIENT_KEYS?: string;
}

const limiter = createLimiter({
  rules: {
    tokens: {
      limit: 10_000,
      window: "1m",
      cost: { by: "response-json:usage.total_tokens", max: 100_000 },
      count: { status: "2xx" },
    },
    "unknown-keys": { limit: 20, window: "1m" },
  },
  // Send the quota headers with every response, so that clients can pace themselves.
  headers: "draft-10",
});

const PATH = "/v1/chat/completions";
/** Passes a request's largest possible cost to the limiter. The gateway overwrites any value from the client. */
const MAX_COST_HEADER = "x-max-cost";

const getApiKey = ({ headers }: Request): string =>
  /^Bearer +(\S+)$/i.exec(headers.get("Authorization") ?? "")?.[1] ?? "";

const encode = (text: string): Uint8Array => new TextEncoder().encode(text);

/** Compares in constant time, so that the response time does not reveal how much of a key is right. */
function isKnownKey(key: string, { CLIENT_KEYS = "" }: Env): boolean {
  const given = encode(key);
  const knownKeys = CLIENT_KEYS.split(/\s+/).filter((known) => known !== "");
  return knownKeys
    .map(encode)
    .some((known) => known.byteLength === given.byteLength && crypto.subtle.timingSafeEqual(known, given));
}

async function rejectUnknownKey(request: Request): Promise<Response> {
  const result = await limiter.limit("unknown-keys", request);
  return result.success ? createError(401, "Unknown API key.") : toResponse(result);
}

async function callProvider(request: Request, env: Env): Promise<Response> {
  const response = await fetch(env.PROVIDER_URL + PATH, {
    method: "POST",
    headers: { "Content-Type": "application/json", Authorization: `Bearer ${env.PROVIDER_KEY}` },
    body: await request.text(),
  });
  // The provider's error message could reveal details of your account.
  if (response.status === 401) return createError(502, "The provider rejected the gateway's API key.");
  const type = response.headers.get("Content-Type") ?? "application/json";
  const body = response.ok && response.body !== null ? requireUsage(response.body) : response.body;
  return new Response(body, { status: response.status, headers: { "Content-Type": type } });
}

const provider = limiter.protect(callProvider, "tokens", {
  key: getApiKey,
  // This much is reserved until the response reports its usage. A client that disconnects earlier is charged all of it.
  cost: ({ headers }) => Number(headers.get(MAX_COST_HEADER)),
});

export default {
  async fetch(request, env, ctx) {
    if (request.method !== "POST" || new URL(request.url).pathname !== PATH)
      return createError(404, `Not found. The gateway serves only POST ${PATH}.`);
    if (!isKnownKey(getApiKey(request), env)) return rejectUnknownKey(request);
    const chat = await parseChatRequest(request);
    if (chat instanceof Response) return chat;
    const headers = new Headers(request.headers);
    headers.set(MAX_COST_HEADER, `${chat.maxCost}`);
    const { signal } = request;
    return provider.fetch(new Request(request, { headers, signal, body: chat.body }), env, ctx);
  },
} satisfies ExportedHandler<Env>;
