/** Decides which secrets a project still needs in each deployment. */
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

export const getKeySecretNotes = (code: CodeAnalysis): readonly string[] =>
  code.usesPackage !== true && readsVariable(code, "KEY_SECRET")
    ? ["Your Worker already reads KEY_SECRET. Onecount hashes client keys with it too."]
    : [];
