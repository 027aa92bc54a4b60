/** One POP: the example's Worker as it is, as far from each object as its city is from where that stands. */
import worker from "example";
import { estimateRoundTripMs } from "../../../shared/places/distance.ts";
import type { ClusterSetup, Pop } from "../../cluster/shapes.ts";
import { arrivedAt } from "../../cluster/workerd/arrival.ts";
import type { Files } from "../shapes.ts";
import type { Places } from "./core.ts";

const OBJECTS = ["PERSON", "KEY_OWNER", "REGION_HUB"] as const;

type PopEnv = Readonly<Record<(typeof OBJECTS)[number], DurableObjectNamespace>> & {
  readonly POP: Pop;
  readonly CLUSTER: ClusterSetup;
  readonly PLACES: Service<Places>;
  /** What the platform serves before it asks the Worker. */
  readonly FILES: Files;
};

export default {
  fetch(request, env, ctx) {
    const file = env.FILES[new URL(request.url).pathname];
    if (file !== undefined) return new Response(file.body, { headers: file.headers });
    const arrived = arrivedAt(env.POP, request) as typeof request;
    return worker.fetch?.(arrived, bindingsOf(env), ctx) ?? new Response(null, { status: 404 });
  },
} satisfies ExportedHandler<PopEnv>;

let bindings: object | undefined;
/** One object for each isolate, as `env` is. */
function bindingsOf(env: PopEnv): object {
  bindings ??= { ...env, ...Object.fromEntries(OBJECTS.map((name) => [name, distant(name, env)])) };
  return bindings;
}

type Call = (...args: unknown[]) => Promise<unknown>;

/** A namespace, each call to which takes the way there and back. */
const distant = (binding: (typeof OBJECTS)[number], env: PopEnv) => ({
  getByName(name: string): object {
    const object = env[binding].getByName(name) as unknown as Readonly<Record<string, Call>>;
    const travel = async (): Promise<void> => {
      const home = await env.PLACES.homeOf(`${binding} ${name}`, env.POP.name);
      const city = env.CLUSTER.pops.find((pop) => pop.name === home)?.city ?? env.POP.city;
      await scheduler.wait(estimateRoundTripMs(env.POP.city, city, env.CLUSTER.distance) / 2);
    };
    const callOf =
      (method: string): Call =>
      async (...args) => {
        await travel();
        const answer = await object[method]?.(...args);
        await travel();
        return answer;
      };
    // An object with a `then` would be taken for a promise.
    return new Proxy({}, { get: (_, method) => (method === "then" ? undefined : callOf(String(method))) });
  },
});
