/** The command's options. `npm run replay` in a checkout accepts the same options, and some more. */
import { quote } from "../../shared/quote.ts";
import type { FieldOptions } from "../logs/field-options.ts";
import { fail, parseOptions } from "../terminal/run.ts";
import { parseTrialLimits } from "./quota.ts";
import type { ReplayRunOptions } from "./run.ts";
import { parseForOption, parseFromOption } from "./span.ts";

/** More files than a shell can pass. */
export const LOGS_MAX = 100_000;

/** @param extraOptions the help lines of additional options */
export const formatReplayHelp = (
  usage: string,
  description: string,
  extraOptions = "",
): string => `Usage: ${usage} LOG... [options]

${description}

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
${extraOptions}`;

const DESCRIPTION = `Tells who would have been denied: it puts the requests of access logs through the limiter, in the log's own time, and says
what each rule would do to whom. It ends with rules that fit these requests, and the reasons for them. Nothing is sent anywhere.`;

export const OPTION_SPEC = {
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

export interface ReplayCliOptions extends ReplayRunOptions {
  readonly rules: string | undefined;
  readonly env: string | undefined;
  readonly html: string | undefined;
  readonly json: boolean;
}

/** Parses the command line. Exits with an error if it is invalid. */
export function parseReplayArgs(args: string[], usage: string): ReplayCliOptions {
  const { values, positionals } = parseOptions(
    OPTION_SPEC,
    formatReplayHelp(usage, DESCRIPTION),
    LOGS_MAX,
    args,
  );
  const parsed = toReplayOptions(values, positionals, usage);
  // A log may be sorted newest first, so its first request is no usable default for `--from`.
  if (values.for !== undefined && values.from === undefined)
    fail("--for says how long, and --from when that begins: add --from");
  return parsed;
}

type OptionValues = { readonly [Name in keyof typeof OPTION_SPEC]?: Name extends "json" ? boolean : string };

export function toReplayOptions(
  values: OptionValues,
  logs: readonly string[],
  usage: string,
): ReplayCliOptions {
  if (logs.length === 0) fail(`which log? ${usage} LOG (see --help)`);
  return {
    ...{ logs, fields: toFieldOptions(values), rules: values.rules, env: values.env, rule: values.rule },
    quotas: values.limit === undefined ? [] : parseTrialLimits(values.limit),
    from: values.from === undefined ? undefined : parseFromOption(values.from),
    length: values.for === undefined ? undefined : parseForOption(values.for),
    ...{ html: values.html, json: values.json === true },
  };
}

export const toFieldOptions = ({
  client,
  fields,
}: Pick<OptionValues, "client" | "fields">): FieldOptions => ({
  ...(client !== undefined && { client }),
  ...(fields !== undefined && { fields: parseFieldNames(fields) }),
});

/** Parses `time=when,path=page` into an object. */
function parseFieldNames(text: string): Readonly<Record<string, string>> {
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
