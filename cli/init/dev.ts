/** Detects how to start a project's local development server. */
import { readManifest } from "../terminal/manifest.ts";

export interface DevServer {
  readonly command: string;
  readonly port: number;
  /** Whether a build tool runs the Worker, and not `wrangler dev`. */
  readonly isBuildTool: boolean;
}

const WRANGLER_DEV_PORT = 8787;

/**
 * Packages that make a project depend on a build tool, each with the command and the default port of that
 * tool's development server.
 */
const BUILD_TOOLS = [
  { name: "@astrojs/cloudflare", command: "npx astro dev", port: 4321 },
  { name: "@cloudflare/vite-plugin", command: "npx vite dev", port: 5173 },
] as const;

export function detectBuildTool(folder: string): DevServer | undefined {
  const { packages, scripts } = readManifest(folder);
  const tool = BUILD_TOOLS.find(({ name }) => name in packages);
  if (tool === undefined) return undefined;
  const script = ["dev", "start"].find((name) =>
    /\b(?:vite|astro|react-router)\b/.test(String(scripts[name])),
  );
  if (script === undefined) return { command: tool.command, port: tool.port, isBuildTool: true };
  const [, port = tool.port] = /--port[= ](\d+)/.exec(String(scripts[script])) ?? [];
  return { command: `npm run ${script}`, port: Number(port), isBuildTool: true };
}

/** @param port the configuration's `dev.port` */
export const buildWranglerDev = (flags: string, port?: unknown): DevServer => ({
  command: `npx wrangler dev${flags}`,
  port: typeof port === "number" ? port : WRANGLER_DEV_PORT,
  isBuildTool: false,
});
