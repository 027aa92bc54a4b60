/** The deployable Worker in front of a site: its API and its page are answered here, and every other request is limited. */
import type { Env } from "../coordinator/env.ts";
import type { HostAndPath } from "../shared/request/url.ts";
import { epochMs } from "../shared/time.ts";
import { hasToTell, told, unreadable } from "./answer.ts";
import { isApi } from "./api/api.ts";
import { pageOrApi } from "./api/page.ts";
import type { Configured } from "./config.ts";
import { headWith } from "./heads.ts";
import { isAlone, isLoop, toOrigin } from "./origin.ts";
import type { Background } from "./owners/courier.ts";
import { popHere } from "./place.ts";
import { Visit } from "./request.ts";
import { destinationOf } from "./request-traits.ts";
import { settle } from "./settle.ts";

/** Tells requests of the site from calls of the API and the live page. A promise only where it has to wait. */
export function handle(
  request: Request,
  env: Env,
  background: Background,
  config: Configured,
): Response | Promise<Response> {
  const where = destinationOf(request);
  if (where === undefined) return unreadable();
  if (isApi(where, env)) return pageOrApi(request, where, env, config, background);
  const alone = isAlone(where, env) ? where : undefined;
  // A Worker that is alone sends nothing that could come back.
  if (alone === undefined && isLoop(request, config))
    return new Response("this request came back to the Worker that sent it\n", { status: 508 });
  const visit = new Visit(request, env, config, background);
  const refused = visit.enter(where);
  return refused instanceof Promise ? answerLater(visit, refused, alone) : answer(visit, refused, alone);
}

// Functions of their own: a closure in `handle` would cost each request the scope that it closes over.

async function answerLater(
  visit: Visit,
  refused: Promise<Response | undefined>,
  alone: HostAndPath | undefined,
): Promise<Response> {
  return answer(visit, await refused, alone);
}

/** @param alone where the request went, if there is no origin to hand it to */
const answer = (
  visit: Visit,
  refused: Response | undefined,
  alone: HostAndPath | undefined,
): Response | Promise<Response> =>
  refused ?? (alone === undefined ? answerOfOrigin(visit) : ownAnswer(visit, alone));

const answerOfOrigin = (visit: Visit): Promise<Response> =>
  visit.through((request) => toOrigin(request, visit.env, visit.config));

/** The built-in answer, where the Worker is alone. */
function ownAnswer(visit: Visit, { pathname }: HostAndPath): Response {
  if (visit.siteEnded !== undefined) settle(visit, new Response(null));
  const body = { pop: popHere(visit.request), path: pathname };
  if (!hasToTell(visit)) return Response.json(body);
  return Response.json(body, headWith(200, told(visit, epochMs(Date.now()))));
}
