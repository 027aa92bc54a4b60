/**
 * Finds the configuration file that `cf` or `wrangler` reads. Wrangler searches the folder and all its parents for
 * one file name before it tries the next name.
 */

import { readFileSync } from "node:fs";
import { basename, dirname, join, relative, resolve } from "node:path";
import { decodeText, readBytes } from "../terminal/text.ts";
import { lacksWorker } from "./cf/syntax.ts";
import { findUp, isFile } from "./manifest.ts";

export const CONFIG_NAMES: readonly string[] = ["wrangler.json", "wrangler.jsonc", "wrangler.toml"];

/**
 * A build tool writes this file to point to the configuration that it generated. Wrangler then deploys the
 * generated configuration.
 */
const REDIRECT_FILE = ".wrangler/deploy/config.json";

/** Returns the configuration file for the current folder, as a relative path. */
export function getDefaultConfigFile(): string {
  const file = findProjectConfig(".");
  return file === undefined ? "wrangler.toml" : relative("", file);
}

/** `cf migrate` leaves Wrangler's file in place, so the configuration of `cf` wins unless Wrangler's is nearer. */
export function findProjectConfig(folder: string): string | undefined {
  // The file is a program, so one outside the folder's package is not read.
  const root = dirname(findUp(folder, "package.json") ?? resolve(folder, "package.json"));
  const hasOwn = CONFIG_NAMES.some((name) => isFile(join(folder, name)));
  return (
    findCfConfig(resolve(folder)) ?? (hasOwn ? undefined : findCfConfig(root)) ?? findWranglerConfig(folder)
  );
}

export function findWranglerConfig(folder: string): string | undefined {
  return findFirst(CONFIG_NAMES, (name) => findUp(folder, name)) ?? findGeneratedConfig(folder);
}

/** Returns the path of the configuration that a build tool generated, if there is one. */
export function findGeneratedConfig(folder: string): string | undefined {
  const redirect = findUp(folder, REDIRECT_FILE);
  if (redirect === undefined) {
    return undefined;
  }
  try {
    const { configPath } = JSON.parse(decodeText(readFileSync(redirect))) as { configPath?: unknown };
    return typeof configPath === "string" ? resolve(dirname(redirect), configPath) : undefined;
  } catch {
    // Wrangler itself reports an invalid redirect file before it deploys anything.
    return undefined;
  }
}

const CF_CONFIG = "cloudflare.config.ts";

/** Whether a file is the configuration of `cf`, Wrangler's successor. */
export const isCfConfig = (file: string): boolean => basename(file) === CF_CONFIG;

export function findCfConfig(folder: string): string | undefined {
  const file = join(folder, CF_CONFIG);
  return isFile(file) && !lacksWorker(decodeText(readBytes(file))) ? file : undefined;
}

/**
 * Returns the configuration that `wrangler` reads (`read`), and those in the folder of `file` that it ignores
 * (`unread`). `file` itself may be among the ignored ones.
 */
export function findIgnoredConfigs(file: string): {
  readonly read: string;
  readonly unread: readonly string[];
} {
  const folder = dirname(file);
  const read = CONFIG_NAMES.includes(basename(file)) ? findWranglerConfig(folder) : undefined;
  if (read === undefined) {
    return { read: file, unread: [] };
  }
  const others = CONFIG_NAMES.map((name) => join(folder, name));
  return {
    read: relative("", read),
    unread: others.filter((other) => isFile(other) && resolve(other) !== read),
  };
}

function findFirst<T, R>(items: readonly T[], find: (item: T) => R | undefined): R | undefined {
  for (const item of items) {
    const found = find(item);
    if (found !== undefined) {
      return found;
    }
  }
  return undefined;
}
