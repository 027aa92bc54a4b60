/** Rewords the Worker's errors and warnings for the page. They are written for callers of the HTTP API and the CLI. Pure. */
import { formatClientKey } from "./key-names.ts";

/** The labels of the inputs, by the field that an error begins with. */
const FIELD_LABELS: ReadonlyMap<string, string> = new Map(
  Object.entries({
    amount: "Amount",
    block_for: "Ban rejected clients for",
    limit: "New limit",
    reason: "Reason",
    seconds: "Duration",
    who: "Your name",
  }),
);
const FIELD = /^(amount|block_for|limit|reason|seconds|who|key|rule|plan|expiresAt|idempotencyKey): /;

const REMOVE_BAN = "remove that ban under Bans and overrides";

const ADVICE: readonly (readonly [advice: RegExp, onPage: string])[] = [
  [/unban that key under the rule "\*", or with --all-rules in the CLI/g, REMOVE_BAN],
  [/unban the networks?/g, REMOVE_BAN],
  [/that ban is listed as hash=…\. Pass that key or the address/g, REMOVE_BAN],
  [/pass all 32 digits with by: "hash", or --hash in the CLI/g, "search for all 32 digits"],
  [/pass the whole key/g, "search for the whole key"],
  [/ban \S+:[\da-f]{32} on the whole site/g, "apply the ban to the whole site"],
  [/\. To ban it, pass confirm: true, or --force in the CLI/g, ""],
  [/repeat the call/g, "try again"],
  [/The call may have taken effect, and can be repeated/g, "It may have worked, and it is safe to try again"],
  [
    /this key was already used with another amount or operation/g,
    "this form has already been applied with other values",
  ],
  [/has the site-wide ban hash=/g, "is banned on the whole site as hash="],
];

export function rewordForPage(text: string): string {
  const labelled = text.replace(FIELD, (_, field: string) =>
    FIELD_LABELS.has(field) ? `${FIELD_LABELS.get(field)}: ` : "",
  );
  return ADVICE.reduce((result, [advice, onPage]) => result.replace(advice, onPage), labelled).replace(
    /hash=[\da-f]{36}/g,
    formatClientKey,
  );
}
