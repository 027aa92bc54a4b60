/** `init --service` in a Pages project, whose Functions reach the limiter through the service binding. */
import { dirname, join } from "node:path";
import type { ConfigFile } from "../../config/config-file.ts";
import { readTextIfExists } from "../../config/edit/files.ts";
import { findFramework } from "../../config/full-stack.ts";
import { isFile, readManifest } from "../../config/manifest.ts";
import { listEntries } from "../../config/project-files.ts";
import type { EntryPlan } from "../code/entries.ts";
import { type PackageUse, renderLimiter } from "../code/new-entry.ts";

export const PAGES_DEV_PORT = 8788;

/** Returns the middleware that runs before all Functions, or the reason why `init` cannot add it. */
export function planPagesMiddleware(
  { file, config }: ConfigFile,
  use: PackageUse,
): EntryPlan | { readonly reason: string } {
  const folder = dirname(file);
  const framework = findFramework(readManifest(folder).packages);
  if (framework !== undefined) {
    return { reason: `${framework} generates the project's Worker` };
  }
  const worker = join(folder, String(config.pages_build_output_dir), "_worker.js");
  if (isFile(worker) || listEntries(worker).length > 0) {
    return { reason: `${worker} replaces the project's Functions` };
  }
  const functions = join(folder, "functions");
  const own = listEntries(functions).find(({ name }) => /^_middleware\.[cm]?[jt]sx?$/.test(name));
  if (own !== undefined) {
    const path = join(functions, own.name);
    return readTextIfExists(path)?.includes(use.from)
      ? { changes: [], config: [] }
      : { reason: `${path} already exists` };
  }
  const { factory, call } = renderLimiter(use);
  const path = join(functions, "_middleware.js");
  const after = `import { ${factory} } from "${use.from}";

const limiter = ${call};
const next = (request, _env, context) => context.next(request);
const handler = limiter.protect(next);

export function onRequest(context) {
  return handler.fetch(context.request, context.env, context);
}
`;
  return {
    changes: [{ file: path, before: undefined, after }],
    config: [],
    reasons: [
      `${path} runs for every request, so Cloudflare bills requests for static files too. To prevent that, exclude them in _routes.json.`,
    ],
  };
}

export const isPages = ({ config }: ConfigFile): boolean => config.pages_build_output_dir !== undefined;
