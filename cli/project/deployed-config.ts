/** Finds out whether the project's own scripts and build deploy something other than the configuration that was read. */

import { dirname, join, posix, relative, resolve } from "node:path";
import type { ConfigFile } from "../config/config-file.ts";
import { hasWrapCommand, hasWrapFile, WRAP_FILE } from "../config/full-stack.ts";
import { isFile, readManifest } from "../config/manifest.ts";
import { listScriptCommands } from "../config/scripts.ts";
import { quotePath } from "../config/tool.ts";
import { VITE_PLUGIN } from "../config/vite.ts";
import { readScopes } from "../config/worker-config.ts";
import { findCfConfig, findWranglerConfig, isCfConfig } from "../config/wrangler-files.ts";
import { isAtLeast, readVitePluginVersion } from "../config/wrangler-version.ts";
import { findPluginCalls } from "../source/vite-plugin.ts";
import { getChild, getChildren, getName, unwrap } from "../syntax/syntax.ts";
import { listScriptMains } from "./main-modules.ts";
import { tryReadConfigFile } from "./workers.ts";

interface Deployer {
  /** Such as `npm run deploy`. */
  readonly name: string;
  readonly config: string;
}

export interface DeployDoubt {
  /** False if the deployed configuration is only unknown. */
  readonly isUnlimited: boolean;
  readonly text: string;
}

/** @param file the application's configuration */
export function findDeployDoubts(file: string): readonly DeployDoubt[] {
  const folder = dirname(file);
  const vite = readViteOptions(folder);
  const cfConfig = findCfConfig(folder);
  const scripts = listScriptDeployers(folder, vite.config);
  const isThisFile = ({ config }: Deployer): boolean => resolve(config) === resolve(file);
  const own = scripts.filter(isThisFile).map(({ name }) => name);
  const deployers = [
    // A project that deploys this file may have further Workers, which need no limits. Its main script must deploy it.
    ...scripts.filter(({ name }) => own.length === 0 || (name === "npm run deploy" && !own.includes(name))),
    ...(cfConfig === undefined ? [] : [{ name: "cf deploy", config: cfConfig }]),
    ...(vite.config === undefined ? [] : [{ name: "vite build", config: vite.config }]),
  ];
  const unlimited = deployers
    .filter((deployer) => !isThisFile(deployer) && isUnlimitedCopy(deployer.config, file))
    .map(({ name, config }) => {
      const other = relative("", config);
      const advice = isCfConfig(file)
        ? "Change the scripts in package.json to cf dev and cf deploy"
        : `Run: npx --no-install onecount init --config ${quotePath(other)}`;
      return `\`${name}\` uses ${other}, which has no rate limits. ${advice}`;
    });
  if (cfConfig === undefined && isAtLeast(readVitePluginVersion(folder) ?? "1", "2")) {
    unlimited.push(
      `version 2 of ${VITE_PLUGIN} does not read ${file}. Run npx cf migrate, or install ${VITE_PLUGIN}@1`,
    );
  }
  const source = isCfConfig(file) ? undefined : tryReadConfigFile(file);
  return [
    ...(source === undefined ? [] : [...findScriptDoubts(source), ...findUnwrappedBuilds(source)]),
    ...unlimited.map((text) => ({ isUnlimited: true, text })),
    ...vite.unknown.map((text) => ({ isUnlimited: false, text })),
  ];
}

/** Whether another configuration deploys the same application without a limiter. */
function isUnlimitedCopy(other: string, file: string): boolean {
  const config = isFile(other) ? tryReadConfigFile(other)?.config : undefined;
  if (config === undefined) {
    return false;
  }
  const own = tryReadConfigFile(file)?.config ?? {};
  const [main, ownMain] = [
    resolve(dirname(other), String(config.main)),
    resolve(dirname(file), String(own.main)),
  ];
  return (
    // A build's output has the application's name too, but it is in another folder, and has another main module.
    (main === ownMain || (config.name === own.name && relative(dirname(other), dirname(file)) === "")) &&
    !readScopes(config).some(
      ({ declared, objects, limiterService }) =>
        declared.classes.has("KeyOwner") ||
        objects.some(({ name }) => name === "KEY_OWNER") ||
        limiterService !== undefined,
    )
  );
}

const findUnwrappedBuilds = ({ file, config }: ConfigFile): readonly DeployDoubt[] =>
  readScopes(config)
    .filter((scope) => !scope.isPreview && hasWrapFile(dirname(file), scope.main) && !hasWrapCommand(scope))
    .map(({ buildCommand, main }) => ({
      isUnlimited: true,
      text: `${main} has no limiter, because ${buildCommand.at.join(".")} does not run ${WRAP_FILE}. Run: npx --no-install onecount init --config ${quotePath(file)}`,
    }));

function findScriptDoubts(source: ConfigFile): readonly DeployDoubt[] {
  const scripts = Object.values(readManifest(dirname(source.file)).scripts).join("\n");
  return listScriptMains(source).flatMap(({ command: { script }, scope, main, hasLimiter }) => {
    const subject = `\`npm run ${script}\` runs ${main}`;
    const advice =
      scope.main === undefined ? "" : `. Remove it from the script, so that Wrangler uses ${scope.main}`;
    if (hasLimiter === false) {
      return { isUnlimited: true, text: `${subject}, which has no limiter${advice}` };
    }
    if (hasLimiter === true || typeof scope.main !== "string") {
      return [];
    }
    // A script that names the configuration's module probably builds this one from it.
    return {
      isUnlimited: !scripts.includes(posix.normalize(scope.main)),
      text: `${subject}, which is limited only if a script builds it from ${scope.main}`,
    };
  });
}

/** @param built the configuration that the build reads, and to whose output it redirects Wrangler */
const listScriptDeployers = (folder: string, built: string | undefined): readonly Deployer[] =>
  listScriptCommands(folder).flatMap(({ script, action, configs, cwd }) => {
    const config = configs[0] ?? built ?? findWranglerConfig(cwd);
    return action !== "deploy" || config === undefined ? [] : [{ name: `npm run ${script}`, config }];
  });

interface ViteOptions {
  /** The file that the option `configPath` names. */
  readonly config: string | undefined;
  /** The reasons why the build's configuration is not known. */
  readonly unknown: readonly string[];
}

function readViteOptions(folder: string): ViteOptions {
  const { file = "", calls = [] } = findPluginCalls(folder) ?? {};
  const options = new Map(
    calls
      .flatMap((call) => getChildren(call, "arguments"))
      .flatMap((argument) => getChildren(unwrap(argument), "properties"))
      .map((property) => [getName(getChild(property, "key")), getChild(property, "value")]),
  );
  const path = options.get("configPath");
  const config = path?.node.type === "StringLiteral" ? join(dirname(file), getName(path)) : undefined;
  const unknown = ["config", ...(config === undefined ? ["configPath"] : [])]
    .filter((name) => options.has(name))
    .map(
      (name) =>
        `the option ${name} in ${file} decides what is deployed. Make sure that the configuration in your build's output has the limiter's settings`,
    );
  return { config, unknown };
}
