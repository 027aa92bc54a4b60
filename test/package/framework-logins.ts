/** Follows the output of `init` in a framework's project, pastes the manual's login recipe, and tests the result. */
import assert from "node:assert/strict";
import { cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { stripTypeScriptTypes } from "node:module";
import { join } from "node:path";
import { readRepositoryFile } from "./docs.ts";
import { runShell } from "./init-output.ts";
import { LoginSite } from "./login-site.ts";
import { findSamples } from "./samples.ts";
import { type DevServer, ROOT, replaceInFile, startServer } from "./tools.ts";

export interface LoginProject {
  /** Folders in `templates/`. The files of a later one replace those of an earlier one. */
  readonly templates: readonly string[];
  /** The folder of the limiter's module. */
  readonly modules: string;
  /** The main file, if `init` creates the limiter there instead of in a module. */
  readonly main?: string;
  /** True if the limiter runs in its own Worker. */
  readonly isPages?: true;
  /** The flag of `npm run dev` that sets the host, if it is not `--host`. */
  readonly hostFlag?: string;
  /** A check that only this framework needs. */
  readonly check?: "checkOtherPages" | "checkOwnCalls";
}

const SVELTEKIT = { modules: "src/lib/server", check: "checkOwnCalls" } as const;
const SVELTEKIT_2 = ["sveltekit-login", "sveltekit-2-login"];

export const LOGIN_PROJECTS: Readonly<Record<string, LoginProject>> = {
  "sveltekit-login": { ...SVELTEKIT, templates: ["sveltekit-login"] },
  "sveltekit-2-login": { ...SVELTEKIT, templates: SVELTEKIT_2 },
  "sveltekit-pages-login": {
    ...SVELTEKIT,
    templates: [...SVELTEKIT_2, "sveltekit-pages-login"],
    isPages: true,
  },
  "next-login": {
    templates: ["next-login"],
    modules: "lib",
    hostFlag: "--hostname",
    check: "checkOtherPages",
  },
  "nuxt-login": { templates: ["nuxt-login"], modules: "server/utils", check: "checkOwnCalls" },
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

const VERIFY_PASSWORD = `
async function verifyPassword(email, password) {
  await new Promise((resolve) => setTimeout(resolve, 50));
  return password === "right" ? { email } : undefined;
}
`;

/** Replaces the export of `KeyOwner`, so that one build also serves the test of an outage. */
const FAILING_OWNER = `import { KeyOwner as RealOwner } from $1;
export class KeyOwner extends RealOwner {
  constructor(ctx, env) {
    if (env.OUTAGE) throw new Error("outage");
    super(ctx, env);
  }
}`;

const MISTAKES =
  /bad-config|KEY_SECRET is not set|missing-plugin|misplaced-limiter|service-unreachable|ineffective-call|limiter-fault|hidden-address/;

export function copyTemplates(folder: string, { templates }: LoginProject): void {
  for (const name of templates)
    cpSync(join(ROOT, "test/package/templates", name), folder, { recursive: true });
}

function readSample(name: string): string {
  const sample = findSamples(GUIDE, readRepositoryFile(GUIDE)).find(({ file }) => file.endsWith(`/${name}`));
  assert(sample, `${GUIDE} does not show ${name}`);
  return stripTypeScriptTypes(sample.shown);
}

function pasteRecipe(folder: string, { modules, main, isPages }: LoginProject): void {
  // With the long deadline, a slow machine does not look like an outage.
  const limiter = readSample("limiter.ts").replaceAll("match: false,", '$& deadline: "10s",');
  const call = limiter.slice(limiter.indexOf("createLimiter("));
  const stem = join(folder, modules, "limiter");
  const module = existsSync(`${stem}.ts`) ? `${stem}.ts` : `${stem}.js`;
  mkdirSync(join(folder, modules), { recursive: true });
  writeFileSync(join(folder, modules, "login.js"), readSample("login.ts") + VERIFY_PASSWORD);
  if (isPages) {
    replaceInFile(join(folder, "limiter/index.js"), "createLimiter();", call);
    writeFileSync(
      module,
      'import { connectLimiter } from "onecount/service";\nexport const limiter = connectLimiter();\n',
    );
  } else if (main !== undefined) {
    replaceInFile(
      join(folder, main),
      "const limiter = createLimiter();",
      `import { limiter } from "../${modules}/limiter";`,
    );
    writeFileSync(module, limiter);
  } else replaceInFile(module, "createLimiter();", call);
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
    for (const line of lines) servers.push(await startServer(folder, "sh", "-c", line));
    await check(servers.at(-1)?.url ?? "");
    return getOutput();
  } catch (error) {
    console.error(getOutput());
    throw error;
  } finally {
    await Promise.all(servers.map((server) => server.stop()));
  }
}

/** Adds the limiter and the recipe, and builds the project. Returns the commands that start its Workers. */
export async function buildLogin(folder: string, project: LoginProject): Promise<string[]> {
  const { isPages, main = isPages ? "limiter/index.js" : "worker.js" } = project;
  const flags = isPages ? "--service" : '--path "/api/*"';
  const output = await runShell(folder, `npx --no-install onecount init ${flags}`);
  pasteRecipe(folder, project);
  if (!isPages) {
    replaceInFile(join(folder, "wrangler.jsonc"), '"limit": 100', '"limit": 8');
    replaceInFile(join(folder, "wrangler.jsonc"), '"1m"', '"1h"');
  }
  await runShell(folder, `npx --no-install onecount check ${isPages ? "" : "--strict"}`);
  const source = readFileSync(join(folder, main), "utf8");
  writeFileSync(join(folder, main), source.replace(/export \{ KeyOwner \} from (\S+);/, FAILING_OWNER));
  // For a framework whose own server runs in workerd, `init` prints no command of Wrangler.
  const [, build = "npm run build", start = "npx wrangler dev"] =
    /`(?:([^`\n]+) && )?(npx wrangler dev[^`]*)`/.exec(output) ?? [];
  await runShell(folder, build);
  return isPages ? [START_LIMITER, "npx wrangler pages dev"] : [start];
}

export async function checkBuiltLogin(
  folder: string,
  { isPages, check }: LoginProject,
  commands: readonly string[],
): Promise<void> {
  const site = new LoginSite();
  const output = await withServers(folder, commands, async (url) => {
    await site.checkForm(url);
    await site.checkLimits();
    if (check !== undefined) await site[check]();
    await site.checkSiteBan(!isPages);
    if (!isPages) await site.checkPathRules();
  });
  assert.doesNotMatch(output, MISTAKES);
  await withServers(folder, commands.with(0, `${commands[0]} --var OUTAGE:yes`), (url) =>
    site.checkOutage(url),
  );
}

export async function checkDevLogin(
  folder: string,
  { hostFlag = "--host", isPages, modules }: LoginProject,
): Promise<void> {
  if (isPages) writeFileSync(join(folder, modules, "limiter.js"), PLATFORM_CLIENT);
  const site = new LoginSite();
  const commands = [...(isPages ? [START_LIMITER] : []), `npm run dev -- ${hostFlag} 127.0.0.1`];
  await withServers(folder, commands, async (url) => {
    await site.checkForm(url);
    await site.checkLimits();
  });
}

export async function testLogin(folder: string, name: string, project: LoginProject): Promise<void> {
  await checkBuiltLogin(folder, project, await buildLogin(folder, project));
  console.log(`${name}: the login is limited in workerd`);
  if (!project.isPages) {
    const [size] =
      /Total Upload.*/.exec(await runShell(folder, "npx --no-install wrangler deploy --dry-run")) ?? [];
    console.log(`${name}: ${size}`);
  }
  await checkDevLogin(folder, project);
  console.log(`${name}: the login is limited under npm run dev`);
}
