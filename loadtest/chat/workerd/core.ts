/** The service that owns the chat's objects, and knows where they stand. */
import { WorkerEntrypoint } from "cloudflare:workers";
import { Person } from "example";
import { refusalOf } from "../../cluster/orders.ts";

export { KeyOwner } from "../../../presets/library.ts";

export class ChatPerson extends Person {
  /** Drops the object's memory and its sockets, as a crash would. */
  die(): void {
    this.ctx.abort("killed by the launcher");
  }
}

/** The POP that reached an object first, by the object: it stands there for good. */
const homes = new Map<string, string>();

export class Places extends WorkerEntrypoint {
  /** @param pop the one that is about to reach the object */
  homeOf(object: string, pop: string): string {
    const home = homes.get(object) ?? pop;
    homes.set(object, home);
    return home;
  }
}

interface CoreEnv {
  readonly PERSON: DurableObjectNamespace<ChatPerson>;
}

export default {
  /** `POST /kill/ann` */
  async fetch(request, { PERSON }): Promise<Response> {
    const refusal = refusalOf(request);
    if (refusal !== undefined) return new Response(refusal, { status: 403 });
    const name = /^\/kill\/([a-z0-9-]+)$/.exec(new URL(request.url).pathname)?.[1];
    if (request.method !== "POST" || name === undefined) return new Response(null, { status: 404 });
    // The call ends with the object.
    await PERSON.getByName(name)
      .die()
      .catch(() => undefined);
    return new Response(`${name} is killed\n`);
  },
} satisfies ExportedHandler<CoreEnv>;
