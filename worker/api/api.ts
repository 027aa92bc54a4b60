/**
 * The HTTP API, under a prefix of its own on every host that the Worker serves. Without the token, or where none is
 * set, each of its paths answers like one that does not exist. `routes.ts` has the calls.
 */
import type { IRequest } from "itty-router";
import type { Env } from "../../coordinator/env.ts";
import { UNAVAILABLE_RETRY } from "../../shared/isolate/request.ts";
import { regionOf } from "../../shared/places/region.ts";
import { quote, visible } from "../../shared/quote.ts";
import type { HostAndPath } from "../../shared/request/url.ts";
import { NOTHING } from "../../shared/status.ts";
import { epochMs } from "../../shared/time.ts";
import type { Configured } from "../config.ts";
import type { Background } from "../owners/courier.ts";
import { placeOf, popHere } from "../place.ts";
import { isGuess, tokenOf } from "./admin-token.ts";
import { ByName } from "./by-name.ts";
import { toUnavailable } from "./faults.ts";
import { BadRequest, Unavailable } from "./limit-request.ts";
import { type ApiCall, known, ONLY_LOOKS, router } from "./routes.ts";

/** Where the API is unless API_PREFIX says otherwise. */
export const API_PREFIX_DEFAULT = "/_onecount";

let prefixed: { readonly env: Env; readonly prefix: string } | undefined;

/** The prefix of the API's paths: begins with a slash, ends without one. Looked at for every request, so it is kept. */
export function apiPrefix(env: Env): string {
  if (prefixed?.env === env) return prefixed.prefix;
  const written = (env.API_PREFIX ?? API_PREFIX_DEFAULT).trim().replace(/^\/+/, "");
  // As paths of requests are written: an é is escaped there.
  const trimmed = new URL(`https://api/${written}`).pathname.replace(/^\/+|\/+$/g, "");
  prefixed = { env, prefix: trimmed === "" ? "" : `/${trimmed}` };
  return prefixed.prefix;
}

/** Whether a path is the API's. Nothing below its prefix goes to the origin. */
export function isApi({ pathname }: HostAndPath, env: Env): boolean {
  const prefix = apiPrefix(env);
  if (prefix === "") return pathname.startsWith("/v1/") || ["/healthz", "/metrics"].includes(pathname);
  return (
    pathname.startsWith(prefix) && (pathname.length === prefix.length || pathname[prefix.length] === "/")
  );
}

/** Answers a call, whatever it is; never throws. */
export async function api(
  request: Request,
  where: HostAndPath,
  bindings: Env,
  config: Configured,
  background: Background,
): Promise<Response> {
  if (!isGuess(request)) return notFound();
  const [adminToken, viewToken] = await Promise.all([
    config.tokens.read(bindings, "ADMIN_TOKEN"),
    config.tokens.read(bindings, "VIEW_TOKEN"),
  ]);
  const admin = await tokenOf(request, adminToken.value);
  const by = admin ?? (await tokenOf(request, viewToken.value));
  if (by === undefined) {
    await config.guesses.count(request, where, background);
    // A 404 would tell a caller with the right token that it is wrong.
    return adminToken.hasFailed || viewToken.hasFailed
      ? failure(new Unavailable("the token could not be checked, so nothing was done; the log says why"))
      : notFound();
  }
  if (!config.ok) return problem(503, config.problems.join("; "));
  // A caller that counts by name alone has to hear of blocks, too.
  config.limiter.listen(request, epochMs(Date.now()), background);
  const { continent, longitude } = placeOf(request);
  const region = regionOf(continent, longitude);
  const env = { ...bindings, ...config.objects };
  const byName = new ByName(config.limiter, env, background, region, request);
  const path = where.pathname.slice(apiPrefix(bindings).length);
  const mayChange = admin !== undefined;
  if (!mayChange && request.method !== "GET" && !ONLY_LOOKS.test(path))
    return problem(403, "found VIEW_TOKEN, which only looks; allowed is ADMIN_TOKEN");
  try {
    const answer: unknown = await router.fetch(routed(request, path), {
      byName,
      config,
      by,
      mayChange,
      pop: popHere(request),
      region,
      env,
      background,
    } satisfies ApiCall);
    if (answer === undefined) return noSuchPath(request.method, path);
    return noStore(answer instanceof Response ? answer : answered(answer));
  } catch (error) {
    return failure(error);
  }
}

/** As JSON that people can read as well: a key may have characters that turn it into another one on a screen. */
const answered = (answer: unknown): Response =>
  new Response(visible(JSON.stringify(answer)), { headers: { "Content-Type": "application/json" } });

/** The request as router and handlers see it, without the prefix. The router writes into the copy. */
const routed = ({ method, url, body }: Request, path: string): IRequest =>
  ({ method, url: `https://api${path}${new URL(url).search}`, body }) as unknown as IRequest;

function failure(error: unknown): Response {
  if (error instanceof BadRequest) return problem(error.code === "unknown-rule" ? 404 : 400, error.message);
  const { message, repeatable } = toUnavailable(error);
  // Many HTTP libraries retry by themselves when they see Retry-After.
  if (!repeatable) return problem(503, message, { repeatable });
  const response = problem(503, message);
  response.headers.set("Retry-After", String(Math.ceil(UNAVAILABLE_RETRY / 1_000)));
  return response;
}

const TITLES: Readonly<Record<number, string>> = {
  400: "Bad Request",
  403: "Forbidden",
  404: "Not Found",
  503: "Service Unavailable",
};

const problem = (status: number, detail: string, fields?: object): Response =>
  noStore(
    Response.json(
      { type: "about:blank", title: TITLES[status], status, detail, ...fields },
      { status, headers: { "Content-Type": "application/problem+json" } },
    ),
  );

/** The same for every path, to whoever has no token. */
const notFound = (): Response => problem(404, NOTHING);

const noSuchPath = (method: string, path: string): Response =>
  problem(404, `found ${method} ${quote(path)}; there is ${known.join(", ")}`);

function noStore(response: Response): Response {
  response.headers.set("Cache-Control", "no-store");
  return response;
}
