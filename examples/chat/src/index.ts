import { AutoRouter, error, type IRequest, StatusError } from "itty-router";
import { messageLimiter } from "onecount";
import { rateLimit } from "onecount/itty";
import type { Person } from "./person.js";
import { keyIn, keyOf, proofOf } from "./proof.js";

export { KeyOwner, RegionHub } from "onecount";
export { Person } from "./person.js";

interface Env {
  readonly PERSON: DurableObjectNamespace<Person>;
}

const BODY_MAX = 10_000;
const TEXT_MAX = 2_000;
/** To the platform a connection is one request, which may make only so many calls. After these messages the page connects anew. */
const MESSAGES_MAX = 100;
const AGAIN = "Enter again, with your password.";

/** Other alphabets have letters that look like these, and somebody could pass for somebody else. */
const isName = (name: unknown): name is string => typeof name === "string" && /^[a-z0-9-]{1,20}$/.test(name);

async function read(request: IRequest): Promise<Record<string, unknown>> {
  // What does not say its length could fill the Worker's memory.
  if (!(Number(request.headers.get("Content-Length") ?? Number.NaN) <= BODY_MAX))
    throw new StatusError(413, "That is too long.");
  return fieldsIn(await request.text());
}

function fieldsIn(body: unknown): Record<string, unknown> {
  if (typeof body !== "string" || body.length > BODY_MAX) throw new StatusError(413, "That is too long.");
  try {
    return Object(JSON.parse(body));
  } catch {
    throw new StatusError(400, "The body is no JSON.");
  }
}

const proofIn = (request: IRequest): Promise<string> => proofOf(keyIn(request) ?? "");

/** Pages of other sites may not speak for who is here. */
function ownPagesOnly({ headers, url }: IRequest): Response | undefined {
  const origin = headers.get("Origin");
  return origin === null || origin === new URL(url).origin
    ? undefined
    : error(403, "This is another site's page.");
}

/**
 * A call to an object that has just been restarted is repeated: nothing here does more when it is done twice. One that is
 * overloaded is left alone.
 */
const persist = <T>(call: () => Promise<T>): Promise<T> =>
  call().catch((reason) => (reason.overloaded ? Promise.reject(reason) : call()));

/** Whoever speaks is counted as who he is taken for: by the same key, read in the same way. */
const limit = rateLimit({
  keyOf: (request, rule) => (rule === "sending" ? keyIn(request) : undefined),
});
const limitMessage = messageLimiter();
const router = AutoRouter<IRequest, [Env]>({
  before: [ownPagesOnly, ...limit.before],
  finally: limit.finally,
});

router.post("/enter", async (request, env) => {
  const { name: typed, password } = await read(request);
  const name = String(typed).trim().toLowerCase();
  if (!isName(name)) return error(400, "A name has up to 20 letters from a to z, digits and hyphens.");
  if (typeof password !== "string" || password.length < 8)
    return error(400, "A password has 8 characters or more.");
  const key = await keyOf(name, password);
  const entered = await env.PERSON.getByName(name).enter(await proofOf(key));
  if (entered === undefined) return error(403, `${name} is taken, and has another password.`);
  const secure = request.url.startsWith("https:") ? "; Secure" : "";
  const cookie = `key=${key}; Path=/${name}; HttpOnly; SameSite=Strict${secure}`;
  // The rule `names` counts those that are taken.
  const status = entered === "new" ? 201 : 200;
  return Response.json({ name }, { status, headers: { "Set-Cookie": cookie } });
});

/** Whoever has this browser next has to know the password. */
router.post("/:name/leave", ({ params: { name } }) => {
  if (!isName(name)) return error(404, `Nobody is called ${name}.`);
  const cookie = `key=; Path=/${name}; Max-Age=0; HttpOnly; SameSite=Strict`;
  return new Response(null, { status: 204, headers: { "Set-Cookie": cookie } });
});

router.get("/:name/inbox", async (request, env) => {
  const { name } = request.params;
  if (!isName(name) || request.headers.get("Upgrade") !== "websocket")
    return error(400, "A WebSocket is expected.");
  const headers = { Upgrade: "websocket", Proof: await proofIn(request) };
  return env.PERSON.getByName(name).fetch(`http://person/?after=${Number(request.query.after) || 0}`, {
    headers,
  });
});

const speaksAs = async (name: string, request: IRequest, env: Env): Promise<boolean> => {
  const proof = await proofIn(request);
  return isName(name) && persist(() => env.PERSON.getByName(name).knows(proof));
};

/** Wherever this runs, it finds the addressee. It answers when both have the message stored. */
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
    throw new StatusError(400, "A message has its window and its number there.");
  const message = { sender, addressee, text, window, number: Number(number) };
  const outcome = await persist(() => env.PERSON.getByName(addressee).take(message));
  if (outcome === "nobody") throw new StatusError(404, `Nobody is called ${addressee}.`);
  if (outcome === "full") throw new StatusError(409, `Too many messages wait for ${addressee} already.`);
  // His other windows show it, too.
  await persist(() => env.PERSON.getByName(sender).take(message));
  return { stored: message.number };
}

/** A window sends over one connection, which ends at its POP. Each message is answered with a status, as a request would be. */
router.get("/:name/outbox", async (request, env) => {
  const { name } = request.params;
  if (request.headers.get("Upgrade") !== "websocket") return error(400, "A WebSocket is expected.");
  const key = (await speaksAs(name, request, env)) ? keyIn(request) : undefined;
  const { 0: client, 1: server } = new WebSocketPair();
  server.accept();
  const answerTo = async (data: unknown): Promise<object> => {
    if (key === undefined) throw new StatusError(401, AGAIN);
    // By the same rule and key as his requests, so both share one count.
    const { admitted, retryAfterSeconds } = await limitMessage(server, env, {
      rule: "sending",
      key,
      request,
    });
    if (!admitted) return { status: 429, retryAfterSeconds };
    return { status: 200, ...(await deliver(name, fieldsIn(data), env)) };
  };
  let messages = 0;
  server.addEventListener("message", async ({ data }) => {
    messages += 1;
    if (messages > MESSAGES_MAX) return;
    const isLast = messages === MESSAGES_MAX;
    const answer = await answerTo(data).catch((reason) =>
      reason instanceof StatusError ? { status: reason.status, error: reason.message } : { status: 500 },
    );
    if (server.readyState !== WebSocket.OPEN) return;
    server.send(JSON.stringify({ ...answer, isLast }));
    if (isLast) server.close(1000, "connect anew");
  });
  server.addEventListener("close", () => server.close());
  return new Response(null, { status: 101, webSocket: client });
});

/** For programs that send one message. */
router.post("/:name/to/:addressee", async (request, env) => {
  const { name, addressee } = request.params;
  const fields = await read(request);
  if (!(await speaksAs(name, request, env))) return error(401, AGAIN);
  return deliver(name, { ...fields, addressee }, env);
});

export default router;
