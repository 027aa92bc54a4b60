/** The Worker as it would be without a limiter: the same answer, with headers that say the same all the time. */
import { body, headers, status } from "./answer.ts";

const init = Object.keys(headers).length === 0 ? undefined : { headers };

export default {
  fetch(request: Request): Response {
    const { pathname } = new URL(request.url);
    return status === 200
      ? Response.json({ pop: body.pop, path: pathname }, init)
      : Response.json(body, { status, headers });
  },
} satisfies ExportedHandler;
