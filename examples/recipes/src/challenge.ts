/**
 * Shows a Turnstile challenge to a browser that is over the limit. A visitor who solves it gets a pass with a separate quota for one hour,
 * so people who share an IP address do not lock each other out. Other clients, and visitors who use up their pass, get status 429.
 */
import { Hono } from "hono";
import { getSignedCookie, setSignedCookie } from "hono/cookie";
import { html } from "hono/html";
import { createLimiter, toResponse } from "onecount";
import { rateLimit } from "onecount/hono";

export { KeyOwner } from "onecount";

interface Env {
  readonly TURNSTILE_SITE_KEY: string;
  readonly TURNSTILE_SECRET: string;
  /** Signs the passes. Use 32 random bytes. */
  readonly PASS_SECRET: string;
}

const PASS_SECONDS = 3_600;
const challenge = { path: "/challenge", methods: ["POST"] } as const;

const limiter = createLimiter({
  rules: {
    pages: { match: { not: challenge }, limit: 20, window: "1m" },
    challenges: { match: challenge, limit: 30, window: "1h" },
  },
});

async function renderChallenge(request: Request, env: Env): Promise<Response> {
  const page = await html`<!doctype html>
    <html lang="en"><title>One moment</title>
    <script src="https://challenges.cloudflare.com/turnstile/v0/api.js" async></script>
    <form method="post" action="/challenge">
      <p>Many requests have come from your network. Please show that you are a person.</p>
      <input type="hidden" name="to" value="${request.url}">
      <div class="cf-turnstile" data-sitekey="${env.TURNSTILE_SITE_KEY}"></div>
      <button>Continue</button>
    </form></html>`;
  return new Response(String(page), { status: 403, headers: { "Content-Type": "text/html; charset=utf-8" } });
}

const app = new Hono<{ Bindings: Env; Variables: { pass: string | undefined } }>();

app.use(async (c, next) => {
  const pass = await getSignedCookie(c, c.env.PASS_SECRET, "pass");
  // A pass starts with its expiry time, because a client can keep a cookie forever.
  if (pass && Number.parseInt(pass, 10) > Date.now()) c.set("pass", pass);
  await next();
});
app.use(
  rateLimit(limiter, {
    rules: { pages: { key: (c) => c.get("pass") } },
    onDenied(c, result) {
      const isPage = c.req.method === "GET" && c.req.header("Accept")?.includes("text/html");
      if (result.rule === "pages" && isPage && !c.get("pass")) return renderChallenge(c.req.raw, c.env);
      return toResponse(result);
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
    return c.text("Verification failed. Please go back and try again.", 403);
  const pass = `${Date.now() + 1_000 * PASS_SECONDS}-${crypto.randomUUID()}`;
  await setSignedCookie(c, "pass", pass, c.env.PASS_SECRET, {
    maxAge: PASS_SECONDS,
    httpOnly: true,
    secure: true,
    sameSite: "Lax",
  });
  // Prevent redirects to other sites.
  const to = URL.parse(`${form.get("to")}`);
  return c.redirect(to?.origin === new URL(c.req.url).origin ? to.href : "/", 303);
});
app.all("*", (c) => fetch(c.req.raw));

export default app;
