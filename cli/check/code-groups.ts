/** Groups the deployments of a limiter by the code that they run, so that each group is checked against its own code. */
import type { ConfigFile } from "../config/config-file.ts";
import { readScopes } from "../config/worker-config.ts";
import { listMains } from "../project/main-modules.ts";

export interface CodeGroup {
  readonly main: unknown;
  /** The main module of the application, if it calls the limiter through a service binding. */
  readonly clientMain: unknown;
  readonly environments: readonly (string | undefined)[];
}

/** @param env the only environment to check */
export function groupByCode(
  limiter: ConfigFile,
  client: ConfigFile | undefined,
  env: string | undefined,
): readonly CodeGroup[] {
  const groups = new Map<string, CodeGroup>();
  for (const scope of readScopes(limiter.config)) {
    if (env !== undefined && scope.env !== env) {
      continue;
    }
    const clientMains = client === undefined ? [] : listClientMains(client, scope.workerName);
    for (const main of listMains(limiter, scope)) {
      for (const clientMain of clientMains.length === 0 ? [undefined] : clientMains) {
        const key = JSON.stringify([main, clientMain]);
        groups.set(key, {
          main,
          clientMain,
          environments: [...(groups.get(key)?.environments ?? []), scope.env],
        });
      }
    }
  }
  // For an unknown environment, the check of this group ends the command.
  return groups.size === 0
    ? [{ main: undefined, clientMain: undefined, environments: [] }]
    : [...groups.values()];
}

const listClientMains = (client: ConfigFile, service: string | undefined): readonly unknown[] =>
  readScopes(client.config)
    .filter(({ limiterService }) => limiterService?.service === service)
    .flatMap((scope) => listMains(client, scope));
