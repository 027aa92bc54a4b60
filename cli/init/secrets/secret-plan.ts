/** Decides which secrets a project still needs in each deployment. */
import type { ConfigFile } from "../../config/config-file.ts";
import { type Config, hasSecret, readScopes, type Scope } from "../../config/worker-config.ts";
import type { CodeAnalysis } from "../../source/analysis.ts";
import { readsVariable } from "../setups/placement.ts";

/** A secret that one deployment of the limiter's Worker needs. */
export interface DeployedSecret extends Pick<Scope, "env"> {
  readonly name: string;
}

/** Lists the deployments whose configuration does not provide a secret itself. */
export const listMissingSecrets = (config: Config, name: string): readonly DeployedSecret[] =>
  readScopes(config)
    .filter((scope) => !scope.isPreview && !hasSecret(scope, name))
    .map(({ env }) => ({ name, env }));

export interface KeySecretPlan {
  readonly deployed: readonly DeployedSecret[];
  readonly notes: readonly string[];
}

/** KEY_SECRET gets no local value. A script that uploads the local secrets would replace the deployed one, and so reset all counters. */
export function planKeySecret({ config }: ConfigFile, code: CodeAnalysis): KeySecretPlan {
  // Replacing a secret that the application reads would break it.
  if (code.usesPackage !== true && readsVariable(code, "KEY_SECRET")) {
    return {
      deployed: [],
      notes: ["Your Worker already reads KEY_SECRET. Onecount hashes client keys with it too."],
    };
  }

  return { deployed: listMissingSecrets(config, "KEY_SECRET"), notes: [] };
}
