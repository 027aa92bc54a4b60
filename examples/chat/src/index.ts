import { AutoRouter, error, type IRequest, StatusError } from "itty-router";
import { createLimiter } from "onecount";
import { rateLimit } from "onecount/itty";
import type { Person } from "./person.js";
import { deriveKey, hashKey, readKey } from "./proof.js";

export { KeyOwner } from "onecount";
export { Person } from "./person.js";

interface Env {
  readonly PERSON: DurableObjectNamespace<Person>;
}

// The rules are in wrangler.toml.
const limiter = createLimiter();

const BODY_MAX = 10_000;
const TEXT_MAX = 2_000;
/** A WebSocket connection is one request to Cloudflare, with a limited number of calls. The page reconnects after this many messages. */
const MESSAGES_MAX = 100;
const LOG_IN_AGAIN = "Please log in again.";

/** Names are ASCII only, because similar letters from other alphabets would allow impersonation. */
const isName = (name: unknown): name is string => typeof name === "string" && /^[a-z0-9-]{1,20}$/.test(name);

async function readFields(request: IRequest): Promise<Record<string, unknown>> {
  // A body without Content-Length could exhaust the Worker's memory.
  if (!(Number(request.headers.get("Content-Length") ?? Number.NaN) <= BODY_MAX))
    throw new StatusError(413, "The body is too long.");
  return parseFields(await request.text());
}

function parseFields(body: unknown): Record<string, unknown> {
  if (typeof body !== "string" || body.length > BODY_MAX) throw new StatusError(413, "The body is too long.");
  try {
    return Object(JSON.parse(body));
  } catch {
    throw new StatusError(400, "The body is not valid JSON.");
  }
}

const readProof = (request: IRequest): Promise<string> => hashKey(readKey(request) ?? "");

/** Prevents other sites from sending requests with the user's cookie. */
function rejectOtherOrigins({ headers, url }: IRequest): Response | undefined {
  const origin = headers.get("Origin");
  return origin === null || origin === new URL(url).origin
    ? undefined
    : error(403, "Cross-origin requests are not allowed.");
}

/**
 * Retries a call once, in case the Durable Object has just restarted. All calls here are idempotent.
 * An overloaded object is not called again.
 */
const retryOnce = <T>(call: () => Promise<T>): Promise<T> =>
  call().catch((reason) => (reason.overloaded ? Promise.reject(reason) : call()));

/** The limiter reads the key exactly as authentication does, so a message always counts against its real sender. */
const limit = rateLimit(limiter, { rules: { sending: { key: readKey } } });
const router = AutoRouter<IRequest, [Env]>({
  before: [rejectOtherOrigins, ...limit.before],
  finally: limit.finally,
});

router.post("/enter", async (request, env) => {
  const { name: typed, password } = await readFields(request);
  const name = String(typed).trim().toLowerCase();
  if (!isName(name)) return error(400, "A name has up to 20 letters from a to z, digits and hyphens.");
  if (typeof password !== "string" || password.length < 8)
    return error(400, "A password has 8 characters or more.");
  const key = await deriveKey(name, password);
  const entered = await env.PERSON.getByName(name).enter(await hashKey(key));
  if (entered === undefined) return error(403, `${name} is taken, and has another password.`);
  const secure = request.url.startsWith("https:") ? "; Secure" : "";
  const cookie = `key=${key}; Path=/${name}; HttpOnly; SameSite=Strict${secure}`;
  // The rule `names` counts the responses with status 201.
  const status = entered === "new" ? 201 : 200;
  return Response.json({ name }, { status, headers: { "Set-Cookie": cookie } });
});

/** Logs out by deleting the cookie. */
router.post("/:name/leave", ({ params: { name } }) => {
  if (!isName(name)) return error(404, `Nobody is called ${name}.`);
  const cookie = `key=; Path=/${name}; Max-Age=0; HttpOnly; SameSite=Strict`;
  return new Response(null, { status: 204, headers: { "Set-Cookie": cookie } });
});

router.get("/:name/inbox", async (request, env) => {
  const { name } = request.params;
  if (!isName(name) || request.headers.get("Upgrade") !== "websocket")
    return error(400, "A WebSocket is expected.");
  const headers = { Upgrade: "websocket", Proof: await readProof(request) };
  return env.PERSON.getByName(name).fetch(`http://person/?after=${Number(request.query.after) || 0}`, {
    headers,
  });
});

const isLoggedInAs = async (name: string, request: IRequest, env: Env): Promise<boolean> => {
  const proof = await readProof(request);
  return isName(name) && retryOnce(() => env.PERSON.getByName(name).knows(proof));
};

/** Delivers a message, and resolves once the sender and the recipient have both stored it. */
async function deliver(
  sender: string,
  fields: Record<string, unknown>,
  env: Env,
): Promise<{ stored: number }> {
  const { addressee, window, number, text } = fields;
  if (!isName(addressee)) throw new StatusError(404, `Nobody is called ${JSON.stringify(addressee)}.`);
  if (typeof text !== "string" || text === "" || text.length > TEXT_MAX)
    throw new StatusError(400, `A message has 1 to ${TEXT_MAX} characters.`);
  if (
    typeof window !== "string" ||
    window.length > 36 ||
    !(Number.isSafeInteger(number) && Number(number) > 0)
  )
    throw new StatusError(400, "A message needs a window id and a sequence number.");
  const message = { sender, addressee, text, window, number: Number(number) };
  const outcome = await retryOnce(() => env.PERSON.getByName(addressee).receive(message));
  if (outcome === "nobody") throw new StatusError(404, `Nobody is called ${addressee}.`);
  if (outcome === "full") throw new StatusError(409, `The inbox of ${addressee} is full.`);
  // Show the message in the sender's other tabs, too.
  await retryOnce(() => env.PERSON.getByName(sender).receive(message));
  return { stored: message.number };
}

/** A tab sends its messages over this WebSocket. Each message gets a reply with an HTTP status code. */
router.get("/:name/outbox", async (request, env) => {
  const { name } = request.params;
  if (request.headers.get("Upgrade") !== "websocket") return error(400, "A WebSocket is expected.");
  const key = (await isLoggedInAs(name, request, env)) ? readKey(request) : undefined;
  const { 0: client, 1: server } = new WebSocketPair();
  server.accept();
  const handleMessage = async (data: unknown): Promise<object> => {
    if (key === undefined) throw new StatusError(401, LOG_IN_AGAIN);
    // The POST route uses the same rule and key, so both share one counter.
    const { success, retryAfter } = await limiter.limit("sending", key, { request, connection: server });
    // Under a permanent ban, `retryAfter` is 0, and the page drops the message.
    if (!success) return { status: 429, retryAfter, ...(retryAfter === 0 && { error: "You are blocked." }) };
    return { status: 200, ...(await deliver(name, parseFields(data), env)) };
  };
  let messages = 0;
  server.addEventListener("message", async ({ data }) => {
    messages += 1;
    if (messages > MESSAGES_MAX) return;
    const isLast = messages === MESSAGES_MAX;
    const reply = await handleMessage(data).catch((reason) =>
      reason instanceof StatusError ? { status: reason.status, error: reason.message } : { status: 500 },
    );
    if (server.readyState !== WebSocket.OPEN) return;
    server.send(JSON.stringify({ ...reply, isLast }));
    if (isLast) server.close(1000, "reconnect");
  });
  server.addEventListener("close", () => server.close());
  return new Response(null, { status: 101, webSocket: client });
});

/** Sends a single message, for clients without a WebSocket. */
router.post("/:name/to/:addressee", async (request, env) => {
  const { name, addressee } = request.params;
  const fields = await readFields(request);
  if (!(await isLoggedInAs(name, request, env))) return error(401, LOG_IN_AGAIN);
  return deliver(name, { ...fields, addressee }, env);
});

export default router;
