import { expect } from "vitest";

/** A response, or the result of a call of the limiter. */
type Outcome = { readonly status: number } | { readonly success: boolean };

/** Sends `count` requests or calls one after another. A status other than 200 and 429 fails the test. */
export async function countAllowed(
  count: number,
  send: (index: number) => Promise<Outcome>,
): Promise<number> {
  let allowed = 0;
  for (let index = 0; index < count; index += 1) {
    const outcome = await send(index);
    if (!("success" in outcome)) {
      expect([200, 429]).toContain(outcome.status);
    }
    allowed += Number("success" in outcome ? outcome.success : outcome.status === 200);
  }
  return allowed;
}
