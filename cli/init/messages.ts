/** The output of `onecount init`: the changes as a diff, and the closing message. */
import { createTwoFilesPatch, FILE_HEADERS_ONLY } from "diff";
import type { FileChange } from "./files.ts";
import type { InitPlan } from "./project.ts";
import type { SampleRequests } from "./starter-rule.ts";

/** Formats a change as a unified diff. */
export function formatDiff({ file, before, after, secret }: FileChange): string {
  const oldName = before === undefined ? "/dev/null" : file;
  // The file may hold other secrets too, so print neither the value nor any context lines.
  if (secret !== undefined) return `--- ${oldName}\n+++ ${file}\n+KEY_SECRET=…\n`;
  const normalize = (text: string): string => text.replaceAll("\r\n", "\n");
  const options = { context: 2, headerOptions: FILE_HEADERS_ONLY };
  return createTwoFilesPatch(
    oldName,
    file,
    normalize(before ?? ""),
    normalize(after),
    undefined,
    undefined,
    options,
  );
}

/**
 * Formats the closing message: where the rules are, how to see a 429, and how to set the production secret.
 */
export const formatNextSteps = ({ rulesIn, options, dev, sample }: InitPlan, hasChanges: boolean): string =>
  [
    hasChanges
      ? `The Worker has a limiter now, and its rules are in ${rulesIn}.`
      : `Nothing to change: the Worker has a limiter, and its rules are in ${rulesIn}.`,
    ...(sample === undefined
      ? []
      : [
          `To see a 429, run \`${dev.command}\`, and in another terminal: ${formatCurlLoop(sample, dev.port)}`,
        ]),
    `Before you deploy, give it a secret of its own: npx wrangler secret put KEY_SECRET${options}`,
  ].join("\n");

const formatCurlLoop = ({ path, times }: SampleRequests, port: number): string =>
  `for i in $(seq ${times}); do curl -s -o /dev/null -w '%{http_code} ' 'http://localhost:${port}${path}'; done`;
