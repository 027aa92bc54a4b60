/** One POP, which runs the example's unchanged Worker with realistic latency to each Durable Object. */
import worker from "example";
import { toEdgeRequest } from "../../cluster/workerd/edge-request.ts";
import { bindings, type PopEnv } from "./bindings.ts";

export default {
  fetch(request, env, ctx) {
    const file = env.FILES[new URL(request.url).pathname];
    if (file !== undefined) {
      return new Response(file.body, { headers: file.headers });
    }
    const arrived = toEdgeRequest(env.POP, request) as typeof request;
    return worker.fetch?.(arrived, bindings, ctx) ?? new Response(null, { status: 404 });
  },
} satisfies ExportedHandler<PopEnv>;
