/** The versions of Wrangler that Onecount needs, and the versions that a project has. */

import semver from "semver";
import { findInstalledPackage, readManifest } from "./manifest.ts";
import { VITE_PLUGIN } from "./vite.ts";
import { findCfConfig } from "./wrangler-files.ts";

/** The oldest version on which the limiter is known to run. It needs `getByName`, which older runtimes lack. */
export const MIN_WRANGLER = "4.33";

/** The first version that supports `exports`. */
export const EXPORTS_WRANGLER = "4.107";

/** From this version on, local tools are known to provide a Worker's own Durable Objects without a binding. */
const CTX_EXPORTS_WRANGLER = "4.86";

/** The first version that has `deploy --secrets-file`. */
const SECRETS_FILE_WRANGLER = "4.74";

/** Versions of Wrangler, newest first, each with a recent compatibility date that its runtime supports. */
const COMPATIBILITY_DATES = [
  ["4.173", "2026-12-01"],
  [EXPORTS_WRANGLER, "2026-07-01"],
  [CTX_EXPORTS_WRANGLER, "2026-04-01"],
] as const;
/** A date that the runtime of the oldest supported Wrangler knows. */
const OLDEST_DATE = "2025-08-01";

/** What every tool of a project supports. */
export interface WranglerFeatures {
  /** Declaring classes with `exports` instead of `migrations`. */
  readonly exportsField: boolean;
  /** Reaching the Worker's own classes without a binding. */
  readonly ctxExports: boolean;
  /** Uploading secrets together with the code. */
  readonly secretsFile: boolean;
  /** The date for a new configuration. An older runtime cannot honor a newer date. */
  readonly compatibilityDate: string;
}

export const LATEST_FEATURES: WranglerFeatures = {
  exportsField: true,
  ctxExports: true,
  secretsFile: true,
  compatibilityDate: COMPATIBILITY_DATES[0][1],
};

/** The date is one that the runtime of every tested version of `cf` knows. */
const CF_FEATURES: WranglerFeatures = { ...LATEST_FEATURES, compatibilityDate: COMPATIBILITY_DATES[1][1] };

export function detectWranglerFeatures(folder: string): WranglerFeatures {
  if (findCfConfig(folder) !== undefined) {
    return CF_FEATURES;
  }
  const copies = listWranglerCopies(folder);
  const allHave = (minimum: string): boolean => copies.every(({ version }) => isAtLeast(version, minimum));
  return {
    exportsField: allHave(EXPORTS_WRANGLER),
    ctxExports: allHave(CTX_EXPORTS_WRANGLER),
    secretsFile: allHave(SECRETS_FILE_WRANGLER),
    compatibilityDate: COMPATIBILITY_DATES.find(([version]) => allHave(version))?.[1] ?? OLDEST_DATE,
  };
}

/** A prerelease counts as its release. */
export const isAtLeast = (version: string, minimum: string): boolean =>
  semver.satisfies(semver.coerce(version) ?? "0.0.0", `>=${minimum}`);

/** Returns the Wrangler version that the project has installed, or `undefined` if there is none. */
export function readWranglerVersion(folder: string): string | undefined {
  const installed = findInstalledPackage(folder, "wrangler");
  const version = installed && readManifest(installed).version;
  return typeof version === "string" ? version : undefined;
}

/** These packages read the configuration with their own copy of Wrangler. */
const WRANGLER_USERS = [VITE_PLUGIN, "@cloudflare/vitest-pool-workers", "@cloudflare/vitest-plugin"];

/** Returns the installed or the declared version of Cloudflare's Vite plugin, if the project depends on it. */
export function readVitePluginVersion(folder: string): string | undefined {
  const range = readManifest(folder).packages[VITE_PLUGIN];
  const installed = range === undefined ? undefined : findInstalledPackage(folder, VITE_PLUGIN);
  const [copy] = parseRange(VITE_PLUGIN, installed === undefined ? range : readManifest(installed).version);
  return copy?.version;
}

export interface WranglerCopy {
  /** `wrangler`, or the package that brings its own copy. */
  readonly package: string;
  /** The oldest version that this copy may have. */
  readonly version: string;
  /** Whether no release that it may have is new enough. */
  readonly isTooOld: boolean;
}

/** Lists the copies of Wrangler that read the project's configuration. */
export function listWranglerCopies(folder: string): readonly WranglerCopy[] {
  const { packages } = readManifest(folder);
  const installed = parseRange("wrangler", readWranglerVersion(folder));
  // The installed version decides, unless the next installation would replace it with one that is too old.
  const declared = parseRange("wrangler", packages.wrangler).filter(
    ({ isTooOld }) => isTooOld || installed.length === 0,
  );
  const bundled = WRANGLER_USERS.filter((name) => name in packages).flatMap((name) => {
    const user = findInstalledPackage(folder, name);
    return parseRange(name, user && readManifest(user).packages.wrangler);
  });
  return [...installed, ...declared, ...bundled];
}

/** A tag, a URL and a range without an upper bound are assumed to give the latest version. */
function parseRange(name: string, declared: unknown): readonly WranglerCopy[] {
  const range = semver.validRange(String(declared));
  const oldest = range === null || semver.satisfies("9999.0.0", range) ? null : semver.minVersion(range);
  if (range === null || oldest === null) {
    return [];
  }

  const { version } = oldest;
  const mayBeNewEnough = isAtLeast(version, MIN_WRANGLER) || semver.intersects(range, `>=${MIN_WRANGLER}`);
  return [{ package: name, version, isTooOld: !mayBeNewEnough }];
}
