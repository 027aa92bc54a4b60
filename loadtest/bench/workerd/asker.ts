/**
 * Asks an owner object what isolates asked one elsewhere, as fast as it answers. It has the frames beforehand, so that
 * little is measured but the object and the way to it.
 */
import type { KeyOwner } from "../../../presets/objects.ts";

interface Env {
  readonly OWNER: DurableObjectNamespace<KeyOwner>;
  /** The frames of each isolate in order, in base64. An isolate has one out at a time. */
  readonly FRAMES: readonly (readonly string[])[];
}

const bytesOf = (frame: string): Uint8Array => Uint8Array.from(atob(frame), (byte) => byte.charCodeAt(0));
let isolates: readonly (readonly Uint8Array[])[] | undefined;

export default {
  /** Asks the object that the URL names. Answers with the last answer to each isolate. */
  async fetch({ url }: Request, { OWNER, FRAMES }: Env): Promise<Response> {
    isolates ??= FRAMES.map((frames) => frames.map(bytesOf));
    const owner = OWNER.getByName(url);
    const last = isolates.map(async (frames) => {
      let answer: ArrayLike<number> = [];
      for (const frame of frames) answer = await owner.ask(frame);
      return Array.from(answer);
    });
    return Response.json(await Promise.all(last));
  },
} satisfies ExportedHandler<Env>;
