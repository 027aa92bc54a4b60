/** The core service. It hosts the Durable Objects and the simulated links, and serves the dashboard and the API. */
import { findRefusal } from "../origin-check.ts";
import { router } from "./api.ts";
import { type CoreEnv, getInspection } from "./env.ts";
import { problem } from "./problem.ts";

export { HubLink } from "./hub-link.ts";
export { ClusterKeyOwner, ClusterRegionHub } from "./objects.ts";
export { Origin } from "./origin.ts";

export default {
  async fetch(request: Request, env: CoreEnv): Promise<Response> {
    const refusal = findRefusal(request);
    if (refusal !== undefined) {
      return problem(403, refusal);
    }
    const { pathname } = new URL(request.url);
    const isAdmin = ["/healthz", "/metrics"].includes(pathname) || pathname.startsWith("/v1/");
    return isAdmin ? callAdminApi(request, env) : router.fetch(request, env);
  },
};

/** Forwards to the first POP's admin API. The dashboard has its own token here, and never sees the Worker's. */
function callAdminApi(request: Request, env: CoreEnv): Promise<Response> {
  const [pop] = env.CLUSTER.pops;
  const forwarded = new Request(request);
  if (forwarded.headers.get("authorization") === `Bearer ${env.PAGE_INFO.token}`) {
    forwarded.headers.set("authorization", `Bearer ${env.ADMIN_TOKEN}`);
  }
  return getInspection(env, pop?.name ?? "").fetch(forwarded);
}
