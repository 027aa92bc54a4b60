/** Detects how to start a project's local development server. */
import { join } from "node:path";
import { isTable } from "../../shared/rules/rule-schema.ts";
import { readTextIfExists } from "./files.ts";
import { parseManifest } from "./new-project.ts";

export interface DevServer {
  readonly command: string;
  readonly port: number;
}

/** The default port of `wrangler dev`. */
export const WRANGLER_DEV_PORT = 8787;

/**
 * Packages that make a project depend on a build tool, each with the default port of that tool's development
 * server.
 */
const BUILD_TOOL_PORTS: Readonly<Record<string, number>> = {
  "@astrojs/cloudflare": 4321,
  "@cloudflare/vite-plugin": 5173,
};

export function detectDevServer(folder: string): DevServer {
  const { dependencies, devDependencies, scripts } = parseManifest(
    readTextIfExists(join(folder, "package.json")) ?? "{}",
  );
  const packages = {
    ...(isTable(dependencies) && dependencies),
    ...(isTable(devDependencies) && devDependencies),
  };
  const tool = Object.keys(BUILD_TOOL_PORTS).find((name) => name in packages);
  if (tool === undefined) return { command: "npx wrangler dev", port: WRANGLER_DEV_PORT };
  const script = isTable(scripts) ? String(scripts.dev) : "";
  const [, port] = /--port[= ](\d+)/.exec(script) ?? [];
  return {
    command: "npm run dev",
    port: port === undefined ? (BUILD_TOOL_PORTS[tool] ?? WRANGLER_DEV_PORT) : Number(port),
  };
}
