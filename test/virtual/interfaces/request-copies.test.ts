/** Tests and development servers run the middleware in Node. test/workerd/request-copies.test.ts covers workerd. */
import { expect, it } from "vitest";
import { copyRequest } from "../../../worker/http/middleware/gate.ts";

it("copies a request whose body has been read", async () => {
  const client = new AbortController();
  const init = { method: "POST", body: "form", redirect: "manual", signal: client.signal } as const;
  const request = Object.assign(new Request("https://site.example/a?b", init), { cf: { country: "DE" } });
  await request.text();

  const copy = copyRequest(request, new Headers({ "x-over": "api" }));
  client.abort();
  expect(copy).toMatchObject({ url: request.url, method: "POST", redirect: "manual", cf: request.cf });
  expect([copy.headers.get("x-over"), copy.signal.aborted]).toEqual(["api", true]);
});
