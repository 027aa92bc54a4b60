/** For `check --url`: reports credits that their customers cannot spend. */
import * as v from "valibot";
import { buildListPath } from "../../client/lists.ts";
import { quote } from "../../shared/quote.ts";
import type { ResetFinding } from "../ids/resets.ts";
import { sendToApi } from "../remote/connection.ts";
import { formatCount } from "../terminal/columns.ts";

const pageSchema = v.object({
  credits: v.array(v.object({ rule: v.string(), lots: v.array(v.object({ amount: v.number() })) })),
  cursor: v.nullable(v.string()),
});
type Page = v.InferOutput<typeof pageSchema>;

const kind = "inactive-credits";

/**
 * Stops at the first page that has a balance, because the Worker calls a Durable Object for each entry.
 * @param hasPreviousSecret true to leave out the credits that wait under KEY_SECRET_PREVIOUS, which can be spent
 */
export async function findInactiveCredits(
  url: string,
  hasPreviousSecret: boolean,
): Promise<readonly ResetFinding[]> {
  let cursor: string | null = null;
  do {
    const path: string = `${buildListPath("credits", { cursor })}&inactive=${hasPreviousSecret ? "lost" : "true"}`;
    const response = await sendToApi({ url }, path);
    if (response.kind === "failed") {
      return [{ kind, text: `it is unknown whether credits are inactive: ${response.message}` }];
    }
    if (!v.is(pageSchema, response.json)) {
      return [];
    }

    const page: Page = response.json;
    if (page.credits.length > 0) {
      return [{ kind, text: describePage(page) }];
    }
    cursor = page.cursor;
  } while (cursor !== null);
  return [];
}

function describePage({ credits, cursor }: Page): string {
  const total = credits.flatMap(({ lots }) => lots).reduce((sum, { amount }) => sum + amount, 0);
  const rules = [...new Set(credits.map(({ rule }) => quote(rule)))].join(", ");
  const amounts = `${cursor === null ? "" : "at least "}${formatCount(credits.length, "client")} with ${formatCount(total, "credit")}`;

  return `credits are inactive, so customers may be unable to spend them: ${amounts} under ${rules}. Move them with export --inactive, and import`;
}
