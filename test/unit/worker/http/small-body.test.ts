import { expect, it } from "vitest";
import { peekRequestBody, SMALL_BODY_MAX } from "../../../../worker/http/small-body.ts";

it.each([
  [SMALL_BODY_MAX, true],
  [SMALL_BODY_MAX + 1, false],
])("in Node, reading a body of %i bytes resolves, and leaves it to the handler", async (length, isRead) => {
  const value = "x".repeat(length - 2);
  const request = new Request("https://site.example/", { method: "POST", body: JSON.stringify(value) });
  expect(await peekRequestBody(request).json()).toBe(isRead ? value : undefined);
  expect(await request.json()).toBe(value);
});
