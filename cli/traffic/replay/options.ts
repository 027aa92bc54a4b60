/** The command's options. `npm run replay` in a checkout accepts the same options, and some more. */
import { quote } from "../../../shared/quote.ts";
import { fail, parseOptions } from "../../terminal/run.ts";
import type { FieldOptions } from "../logs/fields/field-options.ts";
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

LOG              Access logs in one of the formats of docs/reference/access-logs.md, plain or compressed.
                 Several files are merged by time. Use "-" for standard input.

Options:
  --rules FILE   A Wrangler configuration or a rules file. The default is the configuration in this directory.
                 Without one, each IP address gets 100 requests a minute, or the first value of --limit.
  --env NAME     Use the rules of this environment.
  --rule NAME    Report only this rule, and propose none.
  --limit LIST   Compare up to 16 other limits with each rule's own: 10,20,50, or with windows: 100/1m,1000/day.
  --client FIELD Read the client's IP address from this field, such as x-real-ip. For a format without field names,
                 pass "first" for the first IP address in each line, or "last" for the last quoted field.
  --fields LIST  Set the log's field names: time=when,path=page.
  --from TIME    Start at this time: 2026-01-12T07:27:00Z. A time without a zone is UTC.
  --for LENGTH   With --from, stop after this duration: 30s, 5m or 1h.
  --html FILE    Also write the report as an HTML page.
  --json         Print the report as JSON.
  --help         Show this help.

Exit code: 0 if the report was written, even if rules would reject requests. Otherwise 1.
${extraOptions}`;

const DESCRIPTION = `Replays access logs through the rate limiter, and reports which clients each rule would have rejected. It then proposes
rules that fit the traffic, with the reasons for them. It runs locally and sends no data anywhere.`;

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
  if (values.for !== undefined && values.from === undefined) {
    fail("--for needs a start time: add --from");
  }
  return parsed;
}

type OptionValues = { readonly [Name in keyof typeof OPTION_SPEC]?: Name extends "json" ? boolean : string };

export function toReplayOptions(
  values: OptionValues,
  logs: readonly string[],
  usage: string,
): ReplayCliOptions {
  if (logs.length === 0) {
    fail(`no log file given. Usage: ${usage} LOG (see --help)`);
  }
  return {
    logs,
    fields: toFieldOptions(values),
    rules: values.rules,
    env: values.env,
    rule: values.rule,
    quotas: values.limit === undefined ? [] : parseTrialLimits(values.limit),
    from: values.from === undefined ? undefined : parseFromOption(values.from),
    length: values.for === undefined ? undefined : parseForOption(values.for),
    html: values.html,
    json: values.json === true,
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
    if (field === undefined || name === undefined) {
      return fail(`--fields ${quote(text)}: expected FIELD=NAME pairs such as time=when,path=page`);
    }
    return [field, name];
  });
  return Object.fromEntries(pairs);
}
