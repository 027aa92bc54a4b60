/** Fetches a usage report that does not fit into one response, a page at a time. */

import * as v from "valibot";
import { FIRST_PAGE } from "../../plugins/usage/logic/too-large.ts";
import { type CommonValues, failCall, parseResponse, sendToApi } from "../remote/connection.ts";

export const USAGE_PATH = "/v1/usage";

/** An export can have hundreds of pages, so one failed request must not end it. */
const PAGE_ATTEMPTS = 3;

const pageSchema = v.object({ cursor: v.nullable(v.string()) });

export async function fetchPage(
  values: CommonValues,
  body: object,
  cursor: string = FIRST_PAGE,
): ReturnType<typeof sendToApi> {
  for (let attempt = 1; ; attempt += 1) {
    const response = await sendToApi(values, USAGE_PATH, { ...body, cursor });
    const mayPass =
      response.kind === "failed" && ["timeout", "unreachable", "server"].includes(response.reason);
    if (!mayPass || attempt === PAGE_ATTEMPTS) {
      return response;
    }
  }
}

/** Yields the first page and all that follow it. Ends the command if one fails. */
export async function* followPages(
  values: CommonValues,
  body: object,
  first: unknown,
): AsyncIterable<unknown> {
  for (let json = first; ;) {
    yield json;
    const { cursor } = parseResponse(pageSchema, json);
    if (cursor === null) {
      return;
    }

    const response = await fetchPage(values, body, cursor);
    json =
      response.kind === "failed"
        ? failCall(values, { ...response, message: `the output is incomplete: ${response.message}` })
        : response.json;
  }
}
