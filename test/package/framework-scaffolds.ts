/** The official scaffolds of SvelteKit, Next.js and Nuxt, and the scripts that must pass in them. */
import assert from "node:assert/strict";
import { appendFileSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { runShell } from "./init-output.ts";

export interface Generator {
  readonly packageSpec: string;
  readonly command: string;
  /** The folder in `templates/` that takes its place if it cannot download its files. */
  readonly fallback?: string;
}

export interface Scaffold {
  readonly generator: Generator;
  /** The packages that the framework's guides add for Cloudflare, the linter and the type check. */
  readonly packages?: string;
  /** What `npm ci` runs in a checkout. */
  readonly prepare?: string;
  /** Rewrites committed files: the generated types, and their format. */
  readonly update: string;
  /** The linter and the type check. */
  readonly checks: readonly string[];
}

const WRANGLER = "wrangler@4.180.0";

export const SVELTEKIT_SCAFFOLD: Scaffold = {
  generator: {
    packageSpec: "sv@0.17.1",
    command: `sv create sveltekit-2-login --template minimal --types ts --no-install --no-download-check \\
      --add prettier eslint sveltekit-adapter=adapter:cloudflare+cfTarget:workers`,
  },
  prepare: "npm run prepare",
  update: "npm run gen && npm run format",
  checks: ["npm run lint", "npm run check"],
};

/** `opennextjs-cloudflare migrate` would create a bucket in the user's account, so the template has its files. */
export const NEXT_SCAFFOLD: Scaffold = {
  generator: {
    packageSpec: "create-next-app@16.4.3",
    command: `create-next-app next-login --ts --eslint --app --empty --no-tailwind --no-src-dir --no-agents-md \\
      --no-agent-feedback --use-npm --skip-install --disable-git --yes`,
  },
  packages: `next@16.5.3 @opennextjs/cloudflare@1.21.2 ${WRANGLER}`,
  update: "npx --no-install wrangler types --env-interface CloudflareEnv cloudflare-env.d.ts",
  // `next build` checks the types.
  checks: ["npm run lint -- --max-warnings 0 --ignore-pattern cloudflare-env.d.ts"],
};

export const NUXT_SCAFFOLD: Scaffold = {
  generator: {
    packageSpec: "create-nuxt@3.37.0",
    command: `create-nuxt nuxt-login --template "gh:nuxt/starter#v4" --preferOffline --packageManager npm \\
      --no-install --no-gitInit`,
    fallback: "nuxt",
  },
  // Under Nuxt 4.8, `@nuxt/eslint` 1.17 writes no configuration, so the linter fails even before `init`.
  packages: `nuxt@4.7.1 @nuxt/eslint@1.17.0 eslint@10 typescript@6 vue-tsc@3 ${WRANGLER}`,
  prepare: "npm run postinstall",
  update: "npx --no-install wrangler types",
  checks: [
    "npx --no-install eslint --max-warnings 0 --ignore-pattern worker-configuration.d.ts",
    "npx --no-install nuxt typecheck",
  ],
};

const OUTPUTS = [".svelte-kit", ".next", ".open-next", ".nuxt", ".output", ".wrangler"];

/**
 * Runs a scaffold's scripts, except its build. They start without an earlier build: even without Onecount,
 * `wrangler types --check` and the linter of Next.js fail after one.
 */
export async function runScripts(folder: string, { prepare, update, checks }: Scaffold): Promise<void> {
  for (const name of OUTPUTS) {
    rmSync(join(folder, name), { recursive: true, force: true });
  }
  for (const line of [prepare ?? [], update, checks].flat()) {
    await runShell(folder, line);
  }
}

/** Commits a project, replaces it with a clone, and runs the checks there. Only the installed packages are kept. */
export async function checkFreshClone(folder: string, { prepare, checks }: Scaffold): Promise<void> {
  const original = `${folder}-original`;
  appendFileSync(join(folder, ".gitignore"), ["", "node_modules", ...OUTPUTS, ""].join("\n"));
  renameSync(folder, original);
  const git = "git -c user.name=Test -c user.email=test@example.com -c commit.gpgsign=false";
  await runShell(original, `git init -q && git add -A && ${git} commit -qm Site && git clone -q . ${folder}`);
  assert.doesNotMatch(await runShell(folder, "git ls-files"), /\.dev\.vars/);
  renameSync(join(original, "node_modules"), join(folder, "node_modules"));
  for (const path of [original, join(folder, "node_modules/.cache")]) {
    rmSync(path, { recursive: true, force: true });
  }
  for (const line of [prepare ?? [], checks].flat()) {
    await runShell(folder, line);
  }
}
