/** The options that all operator commands share, and their calls to a running Worker's HTTP API. */
import { userInfo } from "node:os";
import * as v from "valibot";
import { sendRequest } from "../../client/http.ts";
import type { Failed } from "../../client/outcome.ts";
import { escapeUnsafe, quote } from "../../shared/quote.ts";
import { formatJson } from "../terminal/json.ts";
import { fail } from "../terminal/run.ts";

/** A rule change calls hubs up to four times, and waits up to 5 s each time. */
const TIMEOUT_MS = 25_000;

export const COMMON_OPTIONS = { url: { type: "string" }, json: { type: "boolean" } } as const;
export const WHO_OPTION = { who: { type: "string" } } as const;
export const WHO_HELP = "  --who NAME        your name, for the audit log (default: your user name)";

/** @param tokens the Worker's secrets that permit the command */
export const formatCommonHelp = (tokens: string): string =>
  `  --url URL         the Worker's HTTP API, such as https://example.com/_onecount (default: ONECOUNT_URL)
  --json            print the API's response as JSON
  --help            this text

Set the environment variable ONECOUNT_TOKEN to the Worker's ${tokens}.
Exit code: 0 on success, otherwise 1.`;

export const READ_TOKENS = "VIEW_TOKEN or ADMIN_TOKEN";

export interface CommonValues {
  readonly url?: string | undefined;
  readonly json?: boolean | undefined;
}

export interface ApiRequest<Schema extends v.GenericSchema> {
  readonly path: string;
  /** Without a body, the method is GET. */
  readonly body?: object;
  /** The fields of the response that `format` reads. */
  readonly schema: Schema;
  /** Returns the lines to print. They are escaped afterwards. */
  format(response: v.InferOutput<Schema>): readonly string[] | Promise<readonly string[]>;
}

/** Calls the API and prints the result. Ends the command if the call fails. */
export async function callAndPrint<Schema extends v.GenericSchema>(
  values: CommonValues,
  { path, body, schema, format }: ApiRequest<Schema>,
): Promise<void> {
  const json = await callApi(values, path, body);
  const response = parseResponse(schema, json);
  const lines = values.json ? [] : await format(response);
  print(values, json as object, () => lines);
}

export function parseResponse<Schema extends v.GenericSchema>(
  schema: Schema,
  json: unknown,
): v.InferOutput<Schema> {
  const parsed = v.safeParse(schema, json);
  return parsed.success ? parsed.output : fail("the response is not from Onecount's HTTP API; check the URL");
}

/** Prints `json` with the option `--json`, and otherwise the lines. */
export function print(values: CommonValues, json: object, getLines: () => readonly string[]): void {
  process.stdout.write(values.json ? formatJson(json) : formatLines(getLines()));
}

/** Escapes each line, because keys and names come from clients and must not control the terminal. */
export const formatLines = (lines: readonly string[]): string =>
  lines.map((line) => `${escapeUnsafe(line)}\n`).join("");

/** Returns the response's JSON. Ends the command if the call fails. */
export async function callApi(values: CommonValues, path: string, body?: object): Promise<unknown> {
  const response = await sendToApi(values, path, body);
  return response.kind === "failed" ? failCall(values, response) : response.json;
}

export function sendToApi(
  { url }: CommonValues,
  path: string,
  body?: object,
  timeoutMs = TIMEOUT_MS,
): ReturnType<typeof sendRequest> {
  const method = body === undefined ? "GET" : "POST";
  return sendRequest({ fetch, url: readUrl(url) + path, token: readToken(), timeoutMs, method, body });
}

export function failCall({ url }: CommonValues, failure: Failed): never {
  const apiUrl = readUrl(url);
  return fail(escapeUnsafe(describeDashboardUrl(failure, apiUrl) ?? describeFailure(failure, apiUrl)));
}

/** Returns a message if a call has failed because `url` is the address of the dashboard. */
export function describeDashboardUrl({ message }: Failed, url: string): string | undefined {
  const [, apiUrl] = /^(.+)\/live\/*$/.exec(url) ?? [];
  const isDashboard = apiUrl !== undefined && message.startsWith("status 404");
  return isDashboard ? `${url} is the URL of the dashboard. Pass that of the API: ${apiUrl}` : undefined;
}

function describeFailure({ reason, message }: Failed, url: string): string {
  if (reason === "unconfirmed") {
    return message
      .replace(/^status 409: /, "")
      .replace(/the call with "confirm": (\d+)$/, "the command with --confirm $1");
  }
  if (reason === "unauthorized" && message.startsWith("status 404")) {
    return `${url}: the token in ONECOUNT_TOKEN is wrong, or the Worker has no such token`;
  }
  return `${url}: ${message}${reason === "timeout" ? ". The command may have taken effect" : ""}`;
}

export function readUrl(option: string | undefined): string {
  const example = "https://example.com/_onecount";
  const text =
    option ?? (process.env.ONECOUNT_URL || fail(`pass --url or set ONECOUNT_URL, for example to ${example}`));
  const url = URL.parse(text);
  if (url?.protocol !== "https:" && url?.protocol !== "http:") {
    fail(
      `${option === undefined ? "ONECOUNT_URL" : "--url"}: expected a URL such as ${example}, got ${quote(text)}`,
    );
  }
  return url.origin + url.pathname.replace(/\/+$/, "");
}

/** There is no option for the token, because every user of the machine can see a command line. */
function readToken(): string {
  const token =
    process.env.ONECOUNT_TOKEN?.trim() ||
    fail(
      "set ONECOUNT_TOKEN to the Worker's ADMIN_TOKEN, or to its VIEW_TOKEN for a command that only reads",
    );
  // `fetch` would print an invalid header value in its error.
  if (!/^[ -~]+$/.test(token)) {
    fail("ONECOUNT_TOKEN: expected printable ASCII characters on one line");
  }
  return token;
}

/** Returns the name for the audit log. Some containers run under a user that has no name. */
export function getOperatorName(option: string | undefined): string | undefined {
  try {
    return option ?? (userInfo().username.slice(0, 64) || undefined);
  } catch {
    return undefined;
  }
}
