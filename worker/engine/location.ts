/** The location at which a request arrived, as the platform reports it. */

/** The POP name that is used if the platform reports none. */
export const UNKNOWN_POP = "local";

/** The platform reports no location for a request over a local socket. */
export interface RequestLocation {
  readonly colo: string;
  readonly continent: string | undefined;
  readonly longitude: number | undefined;
}

let pop: string | undefined;

/**
 * Reads the location from `request.cf`, in which any field may be missing. This is expensive, because `cf` is
 * parsed on first access.
 */
export function readLocation(request: Request): RequestLocation {
  const cf: Partial<IncomingRequestCfProperties> | undefined = request.cf;
  const longitude = typeof cf?.longitude === "string" ? Number(cf.longitude) : undefined;
  const colo = typeof cf?.colo === "string" ? cf.colo : UNKNOWN_POP;
  if (pop === undefined || pop === UNKNOWN_POP) {
    pop = colo;
  }
  return { colo, continent: cf?.continent, longitude };
}

/**
 * Returns this isolate's POP. An isolate never moves, so the POP is read from the first request and cached. A
 * request from another Worker has no POP. In that case it is taken from the next location that is read.
 */
export const getCurrentPop = (request: Request): string => pop ?? readLocation(request).colo;
