/** What the command takes. `npm run replay` of a checkout takes the same, and more. */
import { quote } from "../../shared/quote.ts";
import { fail, options } from "../cli/cli.ts";
import type { FieldWish } from "../logs/wish.ts";
import { quotasOf } from "./quota.ts";
import type { Wish } from "./run.ts";
import { lengthOf, timeOf } from "./span.ts";

/** More files than a shell takes. */
export const LOGS_MAX = 100_000;

/** @param more options, each with what it does */
export const helpOf = (usage: string, does: string, more = ""): string => `Usage: ${usage} LOG... [options]

${does}

LOG              access logs of any server or CDN, plain or compressed; several count as one, in any order. "-" is
                 standard input

Options:
  --rules FILE   a wrangler.toml or .json, or a file of rules (by default what wrangler reads here; without one each
                 client may send 100 requests a minute, or what --limit says)
  --env NAME     the rules of this environment
  --rule NAME    tell of this rule alone
  --limit LIST   what other limits would do, beside each rule's own: 10,20,50 or with windows 100/1m,1000/day
  --client FIELD the log's field that names the client, such as x-real-ip, where it is not the one that is found
  --fields LIST  the log's own names of fields: time=when,path=page
  --from TIME    from then on: 2026-01-12T07:27:00Z; without a zone UTC
  --for LENGTH   with --from: for so long, such as 30s, 5m or 1h
  --html FILE    write the answer as a page
  --json         one JSON document on stdout
  --help         this text
${more}`;

const DOES = `Tells who would have been denied: it puts the requests of access logs through the limiter, in the log's own time, and says
what each rule would do to whom. It ends with rules that fit these requests, and the reasons for them. Nothing is sent anywhere.`;

export const SPEC = {
  rules: { type: "string" },
  env: { type: "string" },
  rule: { type: "string" },
  limit: { type: "string" },
  client: { type: "string" },
  fields: { type: "string" },
  from: { type: "string" },
  for: { type: "string" },
  html: { type: "string" },
  json: { type: "boolean" },
} as const;

export interface ReplayWish extends Wish {
  readonly rules: string | undefined;
  readonly env: string | undefined;
  readonly html: string | undefined;
  readonly json: boolean;
}

/** Reads the command line; ends the command when it is wrong. */
export function readWish(args: string[], usage: string): ReplayWish {
  const { values, positionals } = options(SPEC, helpOf(usage, DOES), LOGS_MAX, args);
  const wish = wishOf(values, positionals, usage);
  // A log may have the newest first: there its first request says nothing.
  if (values.for !== undefined && values.from === undefined)
    fail("--for says how long, and --from when that begins: add --from");
  return wish;
}

type Given = { readonly [Name in keyof typeof SPEC]?: Name extends "json" ? boolean : string };

export function wishOf(values: Given, logs: readonly string[], usage: string): ReplayWish {
  if (logs.length === 0) fail(`which log? ${usage} LOG (see --help)`);
  return {
    ...{ logs, fields: fieldWishOf(values), rules: values.rules, env: values.env, rule: values.rule },
    quotas: values.limit === undefined ? [] : quotasOf(values.limit),
    from: values.from === undefined ? undefined : timeOf(values.from),
    length: values.for === undefined ? undefined : lengthOf(values.for),
    ...{ html: values.html, json: values.json === true },
  };
}

export const fieldWishOf = ({ client, fields }: Pick<Given, "client" | "fields">): FieldWish => ({
  ...(client !== undefined && { client }),
  ...(fields !== undefined && { fields: namesOf(fields) }),
});

/** `time=when,path=page` as a table. */
function namesOf(text: string): Readonly<Record<string, string>> {
  const pairs = text.split(",").map((pair) => {
    const [, field, name] = /^\s*(\w+)=(.+?)\s*$/.exec(pair) ?? [];
    if (field === undefined || name === undefined)
      return fail(
        `--fields ${quote(text)}: what a field holds and the log's name for it are allowed: time=when,path=page`,
      );
    return [field, name];
  });
  return Object.fromEntries(pairs);
}
