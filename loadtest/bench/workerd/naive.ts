/** A Worker that calls an object for each request under `/limited`. The object is as far away as an owner of the cluster would be. */
import type { Pop } from "../../cluster/shapes.ts";
import { Exchange, linkOf } from "../../cluster/workerd/links.ts";
import { placeOwner, toOwnerMs } from "../../cluster/workerd/places.ts";
import { Counter } from "./counter.ts";

export { Origin } from "../../cluster/workerd/origin.ts";

export class DistantCounter extends Counter {
  /** `hit` from a POP: half the round trip each way. The first POP to reach the object decides where it stands. */
  async hitFrom(pop: string, client: string): Promise<boolean> {
    const exchange = new Exchange(linkOf([pop, "owner"]));
    await exchange.travel(toOwnerMs(pop, client));
    placeOwner(client, pop);
    const admitted = this.hit();
    await exchange.travel(toOwnerMs(pop, client));
    return admitted;
  }
}

export default {
  async fetch(request, { POP, LIMITER, ORIGIN }) {
    const client = request.headers.get("CF-Connecting-IP") ?? "";
    const isAdmitted =
      !request.url.endsWith("/limited") || (await LIMITER.getByName(client).hitFrom(POP.name, client));
    return isAdmitted ? ORIGIN.fetch(request) : new Response("too many requests\n", { status: 429 });
  },
} satisfies ExportedHandler<{ POP: Pop; LIMITER: DurableObjectNamespace<DistantCounter>; ORIGIN: Fetcher }>;
