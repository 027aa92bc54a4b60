/** Helps a person who has copied a value from a request, where it is still encoded. The API itself never decodes a key. */
import * as v from "valibot";
import { escapeUnsafe } from "../../shared/quote.ts";
import { looksLikeIpAddress } from "../../shared/request/key-text.ts";
import { parseNetwork } from "../../shared/rules/lists/network.ts";
import { WHOLE_SITE } from "../../shared/rules/lists/site-bans.ts";
import { type CommonValues, sendToApi } from "../remote/connection.ts";

const searchSchema = v.object({
  found: v.array(
    v.object({
      rule: v.string(),
      key: v.string(),
      isDecoded: v.optional(v.boolean()),
      accounts: v.array(v.looseObject({ count: v.number() })),
    }),
  ),
});

export const UNKNOWN_KEY = "no usage is known for this key. Check the rule and the key";

export interface FoundKey {
  readonly key: string;
  /** True if the search has found nothing about the client. */
  readonly isUnknown: boolean;
}

/** Returns the key itself, unless only its decoded form is in use. A failed search leaves the error to the command. */
export async function findKey(values: CommonValues, rule: string, key: string): Promise<FoundKey> {
  const isAddress = looksLikeIpAddress(key.replace(/^ip=/, "")) || parseNetwork(key) !== undefined;
  if (rule === WHOLE_SITE || isAddress) {
    return { key, isUnknown: false };
  }
  const response = await sendToApi(values, "/v1/find", { key, rule });
  const parsed = v.safeParse(searchSchema, response.kind === "failed" ? undefined : response.json);
  const client = parsed.success ? parsed.output.found.find((found) => found.rule === rule) : undefined;
  if (client?.isDecoded) {
    console.error(escapeUnsafe(`The key is decoded, so the client is ${client.key}`));
    return { key: client.key, isUnknown: false };
  }
  const accounts = client?.accounts ?? [];
  const isUnused = (account: (typeof accounts)[number]): boolean =>
    !(account.count || account.blockedUntil || account.override || account.topUp || account.credits);
  return { key, isUnknown: accounts.length > 0 && accounts.every(isUnused) };
}
