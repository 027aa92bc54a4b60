/** Checks Previews whose Durable Objects are in another Worker. Cloudflare isolates only a Worker's own objects. */
import { quote } from "../../../shared/quote.ts";
import { readScopes, type Scope } from "../../config/worker-config.ts";
import { getObjectsWorker } from "../../project/workers.ts";
import type { Check } from "../context/check-types.ts";
import type { Warning } from "../context/findings.ts";

type Code = "shared-objects";

const ADVICE = "Bind their KEY_OWNER to a Worker that only previews use";

/**
 * @param selected the scopes to check
 * @param all every scope of the configuration
 */
function findPreviewWarnings(selected: readonly Scope[], all: readonly Scope[]): readonly Warning<Code>[] {
  const deployed = all.filter(({ isPreview }) => !isPreview);
  return selected
    .filter(({ isPreview }) => isPreview)
    .flatMap((preview) => {
      const warn = (kind: Warning<Code>["kind"], problem: string): readonly Warning<Code>[] => [
        { kind, rule: "KEY_OWNER", field: "", text: `${problem}. ${ADVICE}`, at: preview.at },
      ];
      const worker = getObjectsWorker(preview);
      if (worker === undefined) {
        return deployed.some(getObjectsWorker) && !preview.declared.classes.has("KeyOwner")
          ? warn("unlimited", "previews have no Durable Objects, because they inherit no bindings")
          : [];
      }
      return deployed.some((scope) => (getObjectsWorker(scope) ?? scope.workerName) === worker)
        ? warn(
            "shared-objects",
            `previews share the Durable Objects of ${quote(worker)} with the deployed Worker, so a preview can turn off its rules`,
          )
        : [];
    });
}

export const previewCheck: Check<Code> = {
  codes: {
    "shared-objects": {
      topic: "setup",
      help: "Bind the previews' `KEY_OWNER` to [a Worker that only previews use](../operations/deployments.md#previews-with-a-separate-worker).",
    },
  },
  run: ({ source, checked }) => ({ warnings: findPreviewWarnings(checked, readScopes(source.config)) }),
};
