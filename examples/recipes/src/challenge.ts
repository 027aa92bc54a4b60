/**
 * A browser over the limit gets a Turnstile challenge. A visitor who solves it has a pass for an hour, with a quota of its own, so people
 * behind one address do not keep each other out. Programs, and visitors who use up their pass, get 429.
 */
import { Hono } from "hono";
import { getSignedCookie, setSignedCookie } from "hono/cookie";
import { html } from "hono/html";
import { rateLimiter } from "onecount/hono";

export { KeyOwner } from "onecount";

interface Env {
  readonly TURNSTILE_SITE_KEY: string;
  readonly TURNSTILE_SECRET: string;
  /** Signs the passes: 32 random bytes. */
  readonly PASS_SECRET: string;
}

const PASS_SECONDS = 3_600;
const challenge = { path: "/challenge", methods: ["POST"] };

async function challengePage(request: Request, env: Env): Promise<Response> {
  const page = await html`<!doctype html>
    <html lang="en"><title>One moment</title>
    <script src="https://challenges.cloudflare.com/turnstile/v0/api.js" async></script>
    <form method="post" action="/challenge">
      <p>Many requests have come from your network. Please show that you are a person.</p>
      <input type="hidden" name="to" value="${request.url}">
      <div class="cf-turnstile" data-sitekey="${env.TURNSTILE_SITE_KEY}"></div>
      <button>Go on</button>
    </form></html>`;
  return new Response(String(page), { status: 403, headers: { "Content-Type": "text/html; charset=utf-8" } });
}

const app = new Hono<{ Bindings: Env }>();
/** The pass of each request that has a valid one. */
const passes = new WeakMap<Request, string>();

app.use(async (c, next) => {
  const pass = await getSignedCookie(c, c.env.PASS_SECRET, "pass");
  // A pass begins with its end, as a client can keep a cookie for ever.
  if (pass && Number.parseInt(pass, 10) > Date.now()) passes.set(c.req.raw, pass);
  await next();
});
app.use(
  rateLimiter<Env>({
    rules: [
      { name: "pages", match: { not: challenge }, limit: 20, window: "1m" },
      { name: "challenges", match: challenge, limit: 30, window: "1h" },
    ],
    customerOf: (c, rule) => (rule === "pages" ? { key: passes.get(c.req.raw) } : undefined),
    onDenied({ rule, response }, request, env) {
      const isPage = request.method === "GET" && request.headers.get("Accept")?.includes("text/html");
      return rule === "pages" && isPage && !passes.has(request) ? challengePage(request, env) : response;
    },
  }),
);

app.post("/challenge", async (c) => {
  const form = await c.req.formData().catch(() => new FormData());
  const body = new URLSearchParams({
    secret: c.env.TURNSTILE_SECRET,
    response: `${form.get("cf-turnstile-response")}`,
  });
  const verdict = await fetch("https://challenges.cloudflare.com/turnstile/v0/siteverify", {
    method: "POST",
    body,
  });
  if (!(await verdict.json<{ success: boolean }>()).success)
    return c.text("That did not work. Please go back.", 403);
  const pass = `${Date.now() + 1_000 * PASS_SECONDS}-${crypto.randomUUID()}`;
  await setSignedCookie(c, "pass", pass, c.env.PASS_SECRET, {
    maxAge: PASS_SECONDS,
    httpOnly: true,
    secure: true,
    sameSite: "Lax",
  });
  // The form must not send people to another site.
  const to = URL.parse(`${form.get("to")}`);
  return c.redirect(to?.origin === new URL(c.req.url).origin ? to.href : "/", 303);
});
app.all("*", (c) => fetch(c.req.raw));

export default app;
