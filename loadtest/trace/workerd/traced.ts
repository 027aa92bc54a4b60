/** The deployable Worker, with a list of what happened since somebody asked for it last: functions that were called, and messages. */
import { KeyOwner as DeployedOwner } from "../../../presets/objects.ts";
import { decodeLeaseRequests, decodeReply } from "../../../shared/protocol/lease-codec.ts";
import worker from "../../../worker/index.ts";
import { describeLeaseRequest, describeReply } from "../messages.ts";

export { RegionHub } from "../../../presets/objects.ts";

/** A number is a function's place: see `traced-worker.ts`. */
const events: (number | string)[] = [];
Object.assign(globalThis, { noteCall: (place: number) => events.push(place) });

export class KeyOwner extends DeployedOwner {
  override async ask(frame: Uint8Array): Promise<Uint8Array> {
    const read = decodeLeaseRequests(frame);
    const asks = read.ok ? read.value : [];
    events.push(...asks.map(describeLeaseRequest));
    const reply = await super.ask(frame);
    const answered = decodeReply(reply, asks);
    if (answered.ok) events.push(...answered.replies.map(describeReply));
    return reply;
  }
}

export default {
  fetch: (request, env, ctx) =>
    new URL(request.url).pathname === "/events"
      ? Response.json(events.splice(0))
      : worker.fetch(request, env, ctx),
} satisfies ExportedHandler<Parameters<typeof worker.fetch>[1]>;
