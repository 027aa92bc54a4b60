/** Reads the JSON body of a request to the HTTP API. */
import { BadRequest } from "../../../worker/engine/errors.ts";

/** The maximum body size. It is enough for a batch of requests with long keys. */
const BODY_BYTES_MAX = 256 * 1024;

/** Throws `BadRequest` if the body is too large or is not valid JSON in UTF-8. */
export async function readJsonBody({ body }: Pick<Request, "body">): Promise<unknown> {
  try {
    return JSON.parse(await readText(body));
  } catch (error) {
    if (error instanceof BadRequest) {
      throw error;
    }
    throw new BadRequest("the body is not valid JSON in UTF-8");
  }
}

/** Reads a body as text, and stops as soon as it exceeds the maximum size. */
async function readText(body: ReadableStream<Uint8Array> | null): Promise<string> {
  // Invalid UTF-8 is an error. With replacement characters, two different keys could become the same.
  const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: false });
  let text = "";
  let bytes = 0;
  for await (const chunk of body ?? []) {
    bytes += chunk.byteLength;
    if (bytes > BODY_BYTES_MAX) {
      throw new BadRequest(`the body is larger than the maximum of ${BODY_BYTES_MAX} bytes`);
    }
    text += decoder.decode(chunk, { stream: true });
  }
  return text + decoder.decode();
}
