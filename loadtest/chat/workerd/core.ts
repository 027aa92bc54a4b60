/** The service that hosts the chat's Durable Objects, and tracks their locations. */
import { WorkerEntrypoint } from "cloudflare:workers";
import { Person } from "example";
import { findRefusal } from "../../cluster/origin-check.ts";

export { KeyOwner } from "../../../presets/library.ts";

export class ChatPerson extends Person {
  /** Drops the object's memory and its sockets, as a crash would. */
  crash(): void {
    this.ctx.abort("killed by the launcher");
  }
}

/** Each object stays at the first POP that called it. */
const homes = new Map<string, string>();

export class Places extends WorkerEntrypoint {
  /** Returns the object's location. @param pop the POP that is about to call it */
  locate(object: string, pop: string): string {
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
    const refusal = findRefusal(request);
    if (refusal !== undefined) {
      return new Response(refusal, { status: 403 });
    }
    const name = /^\/kill\/([a-z0-9-]+)$/.exec(new URL(request.url).pathname)?.[1];
    if (request.method !== "POST" || name === undefined) {
      return new Response(null, { status: 404 });
    }
    // The call fails, because the object aborts.
    await PERSON.getByName(name)
      .crash()
      .catch(() => undefined);
    return new Response(`${name} was reset\n`);
  },
} satisfies ExportedHandler<CoreEnv>;
