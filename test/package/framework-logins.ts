/** Follows the output of `init` in a framework's project, adds the manual's login, and tests the result. */
import assert from "node:assert/strict";
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { stripTypeScriptTypes } from "node:module";
import { join } from "node:path";
import { readRepositoryFile } from "./docs.ts";
import {
  checkFreshClone,
  NEXT_SCAFFOLD,
  NUXT_SCAFFOLD,
  runScripts,
  type Scaffold,
  SVELTEKIT_SCAFFOLD,
} from "./framework-scaffolds.ts";
import { checkUpload, measureUpload, type Upload } from "./framework-sizes.ts";
import { runShell } from "./init-output.ts";
import { LoginSite } from "./login-site.ts";
import { findSamples } from "./samples.ts";
import { type DevServer, ROOT, replaceInFile, startServer } from "./tools.ts";

export interface LoginProject {
  /** Creates the project, to which the templates are added. */
  readonly scaffold?: Scaffold;
  /** Folders in `templates/`. The files of a later one replace those of an earlier one. */
  readonly templates: readonly string[];
  /** The folder of the limiter's module. */
  readonly modules: string;
  /** The main file, if `init` creates the limiter there instead of in a module. */
  readonly main?: string;
  /** True if the limiter runs in its own Worker. */
  readonly isPages?: true;
  readonly hasDashboard?: true;
  /** The command that builds the Worker, if it is not `npm run build`. */
  readonly build?: string;
  /** The command that serves the build in Node. */
  readonly preview?: string;
  /** The flag of that command and of `npm run dev` that sets the host, if it is not `--host`. */
  readonly hostFlag?: string;
  /** A check that only this framework needs. */
  readonly check?: "checkOtherPages" | "checkOwnCalls";
  /** True if a middleware of Next.js limits `/guarded`. */
  readonly hasMiddleware?: true;
}

const SVELTEKIT = { modules: "src/lib/server", check: "checkOwnCalls" } as const;
const VITE_PREVIEW = "npx --no-install vite preview";

export const LOGIN_PROJECTS: Readonly<Record<string, LoginProject>> = {
  // `sv create` does not offer SvelteKit 3 yet.
  "sveltekit-login": { ...SVELTEKIT, templates: ["sveltekit-3", "sveltekit-login"], preview: VITE_PREVIEW },
  "sveltekit-2-login": {
    ...SVELTEKIT,
    scaffold: SVELTEKIT_SCAFFOLD,
    templates: ["sveltekit-login"],
    preview: VITE_PREVIEW,
  },
  "sveltekit-pages-login": {
    ...SVELTEKIT,
    templates: ["sveltekit-3", "sveltekit-login", "sveltekit-pages-login"],
    isPages: true,
  },
  "next-login": {
    scaffold: NEXT_SCAFFOLD,
    templates: ["next-login"],
    modules: "lib",
    hasDashboard: true,
    build: "npx --no-install opennextjs-cloudflare build",
    preview: "npm start --",
    hostFlag: "--hostname",
    check: "checkOtherPages",
    hasMiddleware: true,
  },
  "nuxt-login": {
    scaffold: NUXT_SCAFFOLD,
    templates: ["nuxt-login"],
    modules: "server/utils",
    hasDashboard: true,
    check: "checkOwnCalls",
  },
  "react-router-login": {
    templates: ["react-router", "react-router-login"],
    modules: "app/.server",
    main: "workers/app.ts",
  },
  "astro-login": { templates: ["astro", "astro-login"], modules: "src/lib", main: "src/worker.ts" },
};

const GUIDE = "docs/guides/frameworks.md";

const START_LIMITER = "npx wrangler dev -c limiter/wrangler.jsonc";

/** The limiter's module for the development server on Pages. Each call connects with its request's bindings. */
const PLATFORM_CLIENT = `import { getRequestEvent } from "$app/server";
import { connectLimiter } from "onecount/service";
const connect = () => connectLimiter({ env: getRequestEvent().platform.env });
export const limiter = new Proxy({}, { get: (_target, name) => connect()[name] });
`;

export const VERIFY_PASSWORD = `
interface User { email: string }
export async function verifyPassword(email: string, password: string): Promise<User | undefined> {
  await new Promise((resolve) => setTimeout(resolve, 50));
  return password === "right" ? { email } : undefined;
}
`;

/** With these modules, the routes build before `init`. */
const PLACEHOLDERS = {
  limiter: `const allow = async (...args: unknown[]) => ({ success: args.length > 0 });
const attempt = async (keys: object, work: () => unknown, options: { failed(value: unknown): boolean }) => ({
  value: await work(),
  rejection: options.failed(keys),
});
export const limiter = { limit: allow, peek: allow, block: allow, attempt };
`,
  users: VERIFY_PASSWORD,
};

/** Replaces the export of `KeyOwner`. It logs hub connections, and lets the same build serve the test of an outage. */
const OBSERVED_OWNER = `import { KeyOwner as RealOwner } from $1;
export class KeyOwner extends RealOwner {
  constructor(ctx, env) {
    if (env.OUTAGE) throw new Error("outage");
    super(ctx, env);
  }
  fetch(request) {
    const { pathname, searchParams } = new URL(request.url);
    if (pathname === "/watch") console.log("hub connection: " + this.ctx.id.name + " from " + searchParams.get("source"));
    return super.fetch(request);
  }
}`;

/** Replaces the wrapper's default export. An engine that knows no location would use a hub in North America. */
const FROM_SYDNEY = `const limited = $1;
const cf = { colo: "SYD", continent: "OC", longitude: "151.2" };
export default { fetch: (request, env, ctx) => limited.fetch(new Request(request, { cf }), env, ctx) };`;

const MISTAKES =
  /bad-config|missing-plugin|misplaced-limiter|service-unreachable|ineffective-call|limiter-fault|hidden-address|weak-secret/;

/** Whether `init` puts a `worker.js` around the build. */
const isWrapped = ({ main, isPages }: LoginProject): boolean => main === undefined && !isPages;

export function copyTemplates(folder: string, templates: readonly string[]): void {
  for (const name of templates) {
    cpSync(join(ROOT, "test/package/templates", name), folder, { recursive: true });
  }
}

export function readLoginSample(name: string): string {
  const sample = findSamples(GUIDE, readRepositoryFile(GUIDE)).find(({ file }) => file.endsWith(`/${name}`));
  assert(sample, `${GUIDE} does not show ${name}`);
  // With the long deadline, a slow machine does not look like an outage.
  return sample.shown.replaceAll("match: false,", '$& deadline: "10s",');
}

function editFile(file: string, pattern: RegExp, replacement: string): void {
  const text = readFileSync(file, "utf8");
  assert.match(text, pattern);
  writeFileSync(file, text.replace(pattern, replacement));
}

const getModulePath = (folder: string, { modules, scaffold }: LoginProject, name: string): string =>
  join(folder, modules, `${name}.${scaffold === undefined ? "js" : "ts"}`);

function writeModule(folder: string, project: LoginProject, name: string, code: string): void {
  const file = getModulePath(folder, project, name);
  mkdirSync(join(folder, project.modules), { recursive: true });
  writeFileSync(file, file.endsWith(".ts") ? code : stripTypeScriptTypes(code));
}

function pasteRecipe(folder: string, project: LoginProject): void {
  const { modules, main, isPages } = project;
  const reports = 'reports: { match: false, limit: 5, window: "1h", deadline: "10s" },';
  const sample = readLoginSample("limiter.ts");
  const limiter = main === undefined ? sample.replace("rules: {", `$& ${reports}`) : sample;
  const rules = limiter.slice(limiter.indexOf("rules:"));
  const addRules = (file: string): void =>
    editFile(
      file,
      /createLimiter\((?:\{\s+(plugins: \[.*\]),?\s+\})?\);/,
      `createLimiter({ ${project.hasDashboard ? "$1," : ""} ${rules}`,
    );
  writeModule(folder, project, "users", VERIFY_PASSWORD);
  if (isPages) {
    addRules(join(folder, "limiter/index.js"));
    const client =
      'import { connectLimiter } from "onecount/service";\nexport const limiter = connectLimiter();\n';
    writeModule(folder, project, "limiter", client);
  } else if (main !== undefined) {
    replaceInFile(
      join(folder, main),
      "const limiter = createLimiter();",
      `import { limiter } from "../${modules}/limiter";`,
    );
    writeModule(folder, project, "limiter", limiter);
  } else {
    addRules(getModulePath(folder, project, "limiter"));
  }
}

/** Starts servers with empty counters, and passes the last one's URL to `check`. Returns their output. */
async function withServers(
  folder: string,
  commands: readonly string[],
  check: (url: string) => Promise<void>,
): Promise<string> {
  mkdirSync(join(folder, ".wrangler"), { recursive: true });
  const state = mkdtempSync(join(folder, ".wrangler/state-"));
  const lines = commands.map((command, index) => {
    const flags = command.startsWith("npx wrangler ")
      ? `--persist-to ${state}/${index} --inspector-port 0 --ip 127.0.0.1`
      : "";
    return `WRANGLER_REGISTRY_PATH=${state}/registry ${command} --port 0 ${flags}`;
  });
  const servers: DevServer[] = [];
  const getOutput = (): string => servers.map((server) => server.printed()).join("\n");
  try {
    for (const line of lines) {
      servers.push(await startServer(folder, "sh", "-c", line));
    }
    await check(servers.at(-1)?.url ?? "");
    return getOutput();
  } catch (error) {
    console.error(getOutput());
    throw error;
  } finally {
    await Promise.all(servers.map((server) => server.stop()));
  }
}

const buildSite = (folder: string, { build = "npm run build" }: LoginProject): Promise<string> =>
  runShell(folder, build);

/** Runs the project's scripts without Onecount, and measures its Worker. */
async function buildBaseline(folder: string, project: LoginProject): Promise<Upload> {
  // A generator writes today's date, which the installed runtime may not support yet.
  editFile(join(folder, "wrangler.jsonc"), /\d{4}-\d\d-\d\d/, "2026-12-01");
  for (const [name, code] of Object.entries(PLACEHOLDERS)) {
    writeModule(folder, project, name, code);
  }
  if (project.scaffold !== undefined) {
    await runScripts(folder, project.scaffold);
  }
  await buildSite(folder, project);
  rmSync(getModulePath(folder, project, "limiter"));
  return measureUpload(folder);
}

/** Adds the limiter and the recipe. */
async function addLogin(folder: string, project: LoginProject): Promise<void> {
  const { isPages, hasDashboard } = project;
  const flags = isPages ? "--service" : `--path "/api/*" ${hasDashboard ? "--dashboard" : ""}`;
  await runShell(folder, `npx --no-install onecount init ${flags}`);
  pasteRecipe(folder, project);
  if (!isPages) {
    replaceInFile(join(folder, "wrangler.jsonc"), '"limit": 100', '"limit": 8');
    replaceInFile(join(folder, "wrangler.jsonc"), '"1m"', '"1h"');
  }
  await runShell(folder, `npx --no-install onecount check ${isPages ? "" : "--strict"}`);
}

function observeWorker(folder: string, project: LoginProject): void {
  const { isPages, main = isPages ? "limiter/index.js" : "worker.js" } = project;
  editFile(join(folder, main), /export \{ KeyOwner \} from (\S+);/, OBSERVED_OWNER);
  if (isWrapped(project)) {
    editFile(join(folder, main), /^export default ([^;]+);/m, FROM_SYDNEY);
  }
}

async function checkInWorkerd(folder: string, project: LoginProject): Promise<void> {
  const { isPages, check, hasMiddleware } = project;
  const commands = isPages ? [START_LIMITER, "npx wrangler pages dev"] : ["npx wrangler dev"];
  const site = new LoginSite();
  const output = await withServers(folder, commands, async (url) => {
    if (isWrapped(project)) {
      await site.checkRouteCalls(url);
    }
    await site.checkForm(url);
    await site.checkLimits();
    if (check !== undefined) {
      await site[check]();
    }
    if (hasMiddleware) {
      await site.checkMiddleware({ 200: 5, 429: 2 });
    }
    await site.checkSiteBan(!isPages);
    if (!isPages) {
      await site.checkPathRules();
    }
  });
  assert.doesNotMatch(output, MISTAKES);
  if (isWrapped(project)) {
    // A renewed connection logs the same line. A second engine would get the call of /report first, which has no location.
    const connections = [...new Set(output.match(/hub connection: .*/g))];
    assert(
      connections.length === 1 && /\boc\b/.test(String(connections)),
      `expected one hub connection in Oceania, got: ${connections}`,
    );
  }
  await withServers(folder, commands.with(0, `${commands[0]} --var OUTAGE:yes`), (url) =>
    site.checkOutage(url),
  );
}

/** @param command starts the framework's own server */
async function checkOwnServer(folder: string, project: LoginProject, command: string): Promise<void> {
  const { hostFlag = "--host", isPages, hasMiddleware } = project;
  if (isPages) {
    writeModule(folder, project, "limiter", PLATFORM_CLIENT);
  }
  const site = new LoginSite();
  const commands = [...(isPages ? [START_LIMITER] : []), `${command} ${hostFlag} 127.0.0.1`];
  const output = await withServers(folder, commands, async (url) => {
    await site.checkForm(url);
    await site.checkLimits();
    if (hasMiddleware) {
      await site.checkMiddleware({ 200: 7 });
    }
  });
  if (hasMiddleware) {
    assert.match(output, /cannot count in the edge runtime/);
  }
}

export async function testLogin(folder: string, name: string, project: LoginProject): Promise<void> {
  const { scaffold, preview, hasDashboard = false } = project;
  const report = (result: string): void => console.log(`${name}: ${result}`);
  if (isWrapped(project)) {
    const before = await buildBaseline(folder, project);
    report("its scripts pass before init");
    await addLogin(folder, project);
    if (scaffold !== undefined) {
      await runScripts(folder, scaffold);
    }
    await buildSite(folder, project);
    report(`its scripts pass after init: ${await checkUpload(folder, before, hasDashboard)}`);
    if (scaffold !== undefined) {
      await checkFreshClone(folder, scaffold);
      await buildSite(folder, project);
      report("its scripts pass in a fresh clone");
    }
    observeWorker(folder, project);
  } else {
    await addLogin(folder, project);
    observeWorker(folder, project);
    await buildSite(folder, project);
  }
  await checkInWorkerd(folder, project);
  report("the login is limited in workerd");
  for (const command of [preview ?? [], "npm run dev --"].flat()) {
    await checkOwnServer(folder, project, command);
    report(`the login is limited under ${command.replace(/ --$/, "")}`);
  }
}
