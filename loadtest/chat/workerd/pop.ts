/** One POP: the example's Worker as it is, as far from each object as its city is from where that stands. */
import worker from "example";
import { arrivedAt } from "../../cluster/workerd/arrival.ts";
import { bindings, type PopEnv } from "./bindings.ts";

export default {
  fetch(request, env, ctx) {
    const file = env.FILES[new URL(request.url).pathname];
    if (file !== undefined) return new Response(file.body, { headers: file.headers });
    const arrived = arrivedAt(env.POP, request) as typeof request;
    return worker.fetch?.(arrived, bindings, ctx) ?? new Response(null, { status: 404 });
  },
} satisfies ExportedHandler<PopEnv>;
