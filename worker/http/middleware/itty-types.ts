import type { RequestHandler, ResponseHandler } from "itty-router";

type Stages = { before: RequestHandler[]; finally: ResponseHandler[] };

/** Use it as a route's handler, or spread it into a router's options. */
export type IttyMiddleware = RequestHandler & Stages;
