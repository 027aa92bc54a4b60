/** The commands for the lists of manual bans and overrides: `list bans`, `list overrides`, `export` and `prune`. */
import * as v from "valibot";
import { buildListPath, type ListRequest } from "../../client/lists.ts";
import type { ListName } from "../../shared/protocol/list-entries.ts";
import { PAGE_SIZE_MAX } from "../../shared/protocol/list-entries.ts";
import {
  COMMON_OPTIONS,
  type CommonValues,
  callApi,
  formatCommonHelp,
  getOperatorName,
  parseResponse,
  print,
  READ_TOKENS,
  WHO_HELP,
  WHO_OPTION,
} from "../remote/connection.ts";
import { formatNumber } from "../terminal/columns.ts";
import { formatJson } from "../terminal/json.ts";
import { withProgress } from "../terminal/progress.ts";
import { fail, parseOptions } from "../terminal/run.ts";
import { requireArgument } from "./arguments.ts";
import { backUpDerivedSecret } from "./derived-secret.ts";
import { describeKeyless, type ExportedEntry, fillKeys, readKeysFile } from "./fill-keys.ts";
import { formatRows, formatTime, isHash, limitSchema, timeSchema } from "./format.ts";
import { buildListNotes } from "./list-notes.ts";

export const LIST_OPTIONS = {
  ...COMMON_OPTIONS,
  rule: { type: "string" },
  inactive: { type: "boolean" },
} as const;
export const INACTIVE_HELP = `  --inactive        only the entries that no longer apply, because their rule was removed or has another key, or their
                    secret is gone. Also those that still need KEY_SECRET_PREVIOUS`;

const text = v.nullable(v.string());
const entrySchema = v.looseObject({
  rule: v.string(),
  plan: v.optional(v.string()),
  key: text,
  label: text,
  hash: v.string(),
  hashId: text,
  limit: v.optional(limitSchema),
  until: v.union([timeSchema, v.literal("forever")]),
  by: text,
  who: text,
  at: v.nullable(timeSchema),
  reason: v.optional(v.string()),
});
const creditSchema = v.looseObject({ rule: v.string(), key: text, hash: v.string() });
type Entry = v.InferOutput<typeof entrySchema>;

type ListValues = CommonValues & Pick<ListRequest, "rule" | "inactive">;

/** Receives the number of entries so far. */
type OnPage = (count: number) => void;

async function fetchAll(list: ListName, values: ListValues, onPage?: OnPage): Promise<readonly Entry[]> {
  const all: Entry[] = [];
  let cursor: string | null = null;
  do {
    const json = await callApi(values, buildListPath(list, { ...values, cursor, limit: PAGE_SIZE_MAX }));
    all.push(...parseResponse(v.array(entrySchema), Object(json)[list]));
    onPage?.(all.length);
    cursor = parseResponse(text, Object(json).cursor);
  } while (cursor !== null);
  return all;
}

async function fetchCredits(values: ListValues, onPage: OnPage): Promise<readonly ExportedEntry[]> {
  const all: ExportedEntry[] = [];
  let cursor: string | null = null;
  do {
    const json = await callApi(values, buildListPath("credits", { ...values, cursor }));
    all.push(...parseResponse(v.array(creditSchema), Object(json).credits));
    onPage(all.length);
    cursor = parseResponse(text, Object(json).cursor);
  } while (cursor !== null);
  return all;
}

export async function listEntries(list: ListName, values: ListValues): Promise<void> {
  const entries = await fetchAll(list, values);
  const state = values.inactive ? "inactive" : "in force";
  const hasHashes = entries.some(({ label }) => label === null || isHash(label));
  const notes = values.json ? [] : await buildListNotes(values, entries, hasHashes);
  print(values, { [list]: entries }, () =>
    entries.length === 0
      ? [`No ${list === "blocks" ? "manual ban" : "override"} is ${state}.`]
      : formatRows(entries, {
          KEY: ({ label }) => label ?? undefined,
          RULE: ({ rule }) => rule,
          PLAN: ({ plan }) => plan,
          LIMIT: ({ limit }) => limit,
          UNTIL: ({ until }) => (until === "forever" ? until : formatTime(until)),
          AUTHOR: ({ who, by }) => who ?? by ?? undefined,
          SINCE: ({ at }) => (at === null ? undefined : formatTime(at)),
          // The commands that remove an entry need the whole key or the hash.
          HASH: ({ key, label, hash }) => (key === null || key !== label ? hash : undefined),
          REASON: ({ reason }) => reason,
        }).concat(notes),
  );
}

export async function exportEntries(args: string[], usage: string): Promise<void> {
  const help = `Usage: ${usage} [--rule NAME] [--inactive [--keys FILE]] > FILE

Prints all manual bans, overrides and credits as JSON, for \`import\`. The entries contain their keys only if they were set
under KEY_DISPLAY = "plain". Other entries can be imported only by a Worker that has their secret and their rule's id.
If the Worker derives its secret, the command saves that secret in WORKER.secrets in your home folder. That needs
ADMIN_TOKEN. The output never contains the secret.

Options:
  --rule NAME       export only the entries of this rule
${INACTIVE_HELP}
  --keys FILE       your clients' keys, one on each line, or - for standard input. An inactive entry gets the key that
                    had its hash under one of the Worker's earlier secrets
${formatCommonHelp(READ_TOKENS)}`;
  const { values } = parseOptions({ ...LIST_OPTIONS, keys: { type: "string" } }, help, 0, args);
  if (values.keys !== undefined && !values.inactive) {
    fail("--keys applies only with --inactive");
  }
  const keys = values.keys === undefined ? undefined : readKeysFile(values.keys);

  const exported = await withProgress(
    (done) => `Exporting: ${formatNumber(done)} entries`,
    async (onProgress) => {
      const blocks = await fetchAll("blocks", values, onProgress);
      const overrides = await fetchAll("overrides", values, (count) => onProgress(blocks.length + count));
      const credits = await fetchCredits(values, (count) =>
        onProgress(blocks.length + overrides.length + count),
      );
      return { blocks, overrides, ...(credits.length > 0 && { credits }) };
    },
  );

  if (keys !== undefined) {
    const entries = Object.values<readonly ExportedEntry[]>(exported).flat();
    await fillKeys(values, entries, keys);
    console.error(describeKeyless(entries));
  }

  const secretNote = await backUpDerivedSecret(values);
  if (secretNote !== undefined) {
    console.error(secretNote);
  }
  process.stdout.write(formatJson(exported));
}

export async function prune(args: string[], usage: string): Promise<void> {
  const help = `Usage: ${usage} RULE

Deletes the inactive bans and overrides that were set under a rule name. An entry is inactive if its rule was removed or
has another key, or if its secret is gone. Run \`export --inactive\` first to see and keep them. Credits are not deleted.

Options:
${WHO_HELP}
${formatCommonHelp("ADMIN_TOKEN")}`;
  const { values, positionals } = parseOptions({ ...COMMON_OPTIONS, ...WHO_OPTION }, help, 1, args);
  const body = { rule: requireArgument(positionals[0], "RULE"), who: getOperatorName(values.who) };
  const schema = v.object({ removed: v.number(), complete: v.boolean() });
  let removed = 0;
  await withProgress(
    (done) => `Deleting: ${formatNumber(done)} entries`,
    async (onProgress) => {
      for (let isComplete = false; !isComplete;) {
        const result = parseResponse(schema, await callApi(values, "/v1/prune", body));
        removed += result.removed;
        isComplete = result.complete;
        onProgress(removed);
      }
    },
  );
  print(values, { removed, complete: true }, () => [`Inactive entries deleted: ${formatNumber(removed)}.`]);
}
