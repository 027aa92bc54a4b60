import { dirname, join } from "node:path";
import { CF_COMPANION_PORT } from "../../config/cf/project.ts";
import type { ConfigFile } from "../../config/config-file.ts";
import { readTextIfExists } from "../../config/edit/files.ts";
import { readManifest } from "../../config/manifest.ts";
import { listEntries } from "../../config/project-files.ts";
import { formatCommand, formatConfigFlag, isDefaultConfig, quotePath } from "../../config/tool.ts";
import { findViteRoot } from "../../config/vite.ts";
import { hasAstroEntry } from "./new-project.ts";

export interface DevServer {
  readonly command: string;
  readonly port: number;
  /** Whether a build tool runs the Worker, and not `wrangler dev`. */
  readonly isBuildTool: boolean;
}

const WRANGLER_DEV_PORT = 8787;
const VITE_PORT = 5173;

/** Whether a tool's configuration is known not to use Cloudflare's package. One that imports a file may get it from there. */
function servesOnlyFrontEnd(folder: string, tool: "astro" | "vite"): boolean {
  const configs = listEntries(folder).filter(
    (entry) => entry.isFile() && entry.name.startsWith(`${tool}.config.`),
  );
  const mayUsePackage = /^(?!\s*\/\/).*(?:cloudflare|from\s*["']\.)/im;
  return (
    configs.length > 0 &&
    !configs.some(({ name }) => mayUsePackage.test(readTextIfExists(join(folder, name)) ?? ""))
  );
}

export function detectBuildTool(folder: string): DevServer | undefined {
  const { scripts } = readManifest(folder);
  const isAstro = hasAstroEntry(folder) && !servesOnlyFrontEnd(folder, "astro");
  const root = isAstro ? "." : findViteRoot(folder);
  if (root === undefined || (!isAstro && servesOnlyFrontEnd(join(folder, root), "vite"))) {
    return undefined;
  }
  if (root !== ".") {
    return { command: `npx vite dev ${quotePath(root)}`, port: VITE_PORT, isBuildTool: true };
  }
  const tool = isAstro
    ? { command: "npx astro dev", port: 4321 }
    : { command: "npx vite dev", port: VITE_PORT };
  const script = ["dev", "start"].find((name) =>
    (isAstro ? /\bastro\b/ : /\b(?:vite|react-router)\b/).test(String(scripts[name])),
  );
  if (script === undefined) {
    return { ...tool, isBuildTool: true };
  }
  const [, port = tool.port] = /--port[= ](\d+)/.exec(String(scripts[script])) ?? [];
  return { command: `npm run ${script}`, port: Number(port), isBuildTool: true };
}

/** @param port the configuration's `dev.port` */
export const buildWranglerDev = (flags: string, port?: unknown): DevServer => ({
  command: `npx wrangler dev${flags}`,
  port: typeof port === "number" ? port : WRANGLER_DEV_PORT,
  isBuildTool: false,
});

/** Returns how to start one Worker with Wrangler or `cf`, from the folder `root`. */
export function buildDev(root: string, { file, format, config }: ConfigFile): DevServer {
  const { port } = Object(config.dev);
  const cfPort = isDefaultConfig(root, file) ? detectBuildTool(root)?.port : CF_COMPANION_PORT;
  return {
    ...buildWranglerDev("", port ?? (format === "cf" ? cfPort : undefined)),
    command: formatCommand(root, file, "dev"),
  };
}

/** Returns how to start the application alone. `cf dev` runs the project's build tool itself. */
export const buildOwnDev = (site: ConfigFile): DevServer =>
  (site.format === "cf" ? undefined : detectBuildTool(dirname(site.file))) ??
  buildDev(dirname(site.file), site);

/** Returns one `wrangler dev` for two Workers, of which the first gets the port. `cf` has no such command. */
export function buildJointDev(root: string, first: ConfigFile, second: ConfigFile): DevServer | undefined {
  if (first.format === "cf" || second.format === "cf") {
    return undefined;
  }
  return buildWranglerDev(
    formatConfigFlag(root, first.file) + formatConfigFlag(root, second.file),
    Object(first.config.dev).port,
  );
}

/** Returns the command that generates a Worker's main module. */
export function findBuildCommand(folder: string): string | undefined {
  const { packages, scripts } = readManifest(folder);
  // The script `build` runs only Next.js, whose output is not a Worker.
  if ("@opennextjs/cloudflare" in packages) {
    return "npx --no-install opennextjs-cloudflare build";
  }
  return "build" in scripts ? "npm run build" : undefined;
}
