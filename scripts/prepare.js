/**
 * The `prepare` script. It builds dist/ when the package is installed from a git URL or from a folder. In the
 * repository itself, it only writes the generated files that Git ignores. It is JavaScript, because Bun installs
 * it in node_modules, where Node refuses to strip types.
 */
import { execSync } from "node:child_process";
import { cpSync, existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { fileURLToPath } from "node:url";

const ROOT = resolve(fileURLToPath(new URL("..", import.meta.url)));

// `npm ci` in the repository itself needs no build, and `npm pack` builds in `prepack`.
const isInstalledElsewhere = process.env.npm_config_local_prefix !== ROOT;
const hasBuildTools = existsSync(`${ROOT}/node_modules/esbuild`);

if (isInstalledElsewhere) {
  if (hasBuildTools) {
    await import("./build.ts");
  } else if (/[\\/]node_modules[\\/]/.test(ROOT)) {
    buildInCopy();
  } else {
    console.error(
      `onecount: cannot build in ${ROOT}, because it has no node_modules. Run \`npm ci\` there first.`,
    );
    process.exitCode = 1;
  }
} else if (hasBuildTools) {
  const { writeIgnoredFiles } = await import("./openapi/files.ts");
  writeIgnoredFiles();
}

/** Bun runs this script inside the project's node_modules, without installing the tools that the build needs. */
function buildInCopy() {
  const copy = mkdtempSync(join(tmpdir(), "onecount-build-"));
  try {
    cpSync(ROOT, copy, { recursive: true, filter: (path) => path !== join(ROOT, "node_modules") });
    const { npm_config_local_prefix: _prefix, ...env } = process.env;
    execSync("npm ci --include=dev --no-audit --no-fund && npm run build", {
      cwd: copy,
      env,
      stdio: "inherit",
    });
    cpSync(join(copy, "dist"), join(ROOT, "dist"), { recursive: true });
  } finally {
    rmSync(copy, { recursive: true, force: true });
  }
}
