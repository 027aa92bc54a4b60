/** Passes what `init` writes through the project's own formatter, so that the project's checks keep passing. */
import type { FileChange } from "../../config/edit/files.ts";
import { getErrorMessage } from "../../terminal/run.ts";
import type { InitPlan } from "../project.ts";
import { type Formatter, findFormatters } from "./formatters.ts";

const FORMATTED_FILE = /\.(?:jsonc?|[cm]?[jt]sx?)$/;

/** If a formatter is missing or fails, the changes stay unformatted, and a note says why. */
export async function formatPlan(plan: InitPlan): Promise<InitPlan> {
  const formatters = findFormatters(plan.folder);
  const failures = new Map<string, string>();

  const formatChange = async (change: FileChange): Promise<FileChange> => {
    for (const formatter of formatters.filter(({ name }) => !failures.has(name))) {
      try {
        const after = await formatWith(formatter, change);
        if (after !== undefined) {
          return { ...change, after };
        }
      } catch (error) {
        const [reason] = getErrorMessage(error).split("\n");
        failures.set(
          formatter.name,
          `${formatter.name} could not format ${change.file} (${reason}). Format the changed files yourself.`,
        );
      }
    }
    return change;
  };

  const changes: FileChange[] = [];
  for (const change of plan.changes) {
    changes.push(FORMATTED_FILE.test(change.file) ? await formatChange(change) : change);
  }
  return { ...plan, changes, notes: [...plan.notes, ...failures.values()] };
}

/** Returns `undefined` if the formatter excludes the file, or would also change the lines that the file already has. */
async function formatWith(
  formatter: Formatter,
  { file, before, after }: FileChange,
): Promise<string | undefined> {
  const formatted = await formatter.format(file, after);
  if (formatted === undefined || formatted === after) {
    return formatted;
  }
  if (listContent(formatted) !== listContent(after)) {
    throw new Error("it changed more than the layout");
  }

  const wasFormatted = before === undefined || (await formatter.format(file, before)) === before;
  return wasFormatted ? formatted : undefined;
}

/** Lists a text's characters without spaces and ASCII punctuation. They are sorted, because a plug-in may sort imports. */
const listContent = (text: string): string => (text.match(/[\da-z\u0080-\uffff]/gi) ?? []).sort().join("");
