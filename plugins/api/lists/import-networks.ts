/** Sends an import's networks and site-wide bans to a hub. */

import { getOperatorEnd } from "../../../shared/hub/ban-capacity.ts";
import type { ImportResult } from "../../../shared/protocol/list-entries.ts";
import { isFromCode, NETWORK_BANS_MAX } from "../../../shared/protocol/network-bans.ts";
import { BadRequest } from "../../../worker/engine/errors.ts";
import {
  commandNetworks,
  describeMissed,
  TOO_MANY_NETWORKS,
} from "../../../worker/operations/bans/network-commands.ts";
import { retireSiteBans } from "./earlier-site-bans.ts";
import type { Importer, NetworkJob, Position } from "./import-jobs.ts";

const LIST_FULL =
  "the list of banned networks and site-wide bans is now full, so no further import can add to it";

const BANS_EVICTED = `at most ${NETWORK_BANS_MAX} bans from code can be in force, so those that end first were lifted`;

/** Finds the networks that an import would add to the operators' bans. An export also has bans from code. */
export async function checkNetworks(
  importer: Importer,
  jobs: readonly NetworkJob[],
): Promise<Pick<ImportResult, "networks">> {
  const bans = jobs
    .map(({ command }) => command)
    .filter((command) => command.kind === "ban" && !isFromCode(command));
  const { results, free } = await commandNetworks(
    importer,
    bans.map((ban) => ({ ...ban, kind: "read" })),
  );
  const added = bans.flatMap(({ key }, index) => {
    const ban = results[index]?.ban;
    return ban && getOperatorEnd(ban) > Date.now() ? [] : key;
  });
  return { networks: { added, free } };
}

/**
 * Returns the notes for the result. Throws `BadRequest` if the networks do not fit.
 * @param found receives the entries that were banned before
 */
export async function importNetworks(
  importer: Importer,
  jobs: readonly NetworkJob[],
  found: Set<Position>,
): Promise<readonly (string | undefined)[]> {
  if (jobs.length === 0) {
    return [];
  }
  const commands = jobs.map(({ command }) => command);
  const reply = await commandNetworks(importer, commands);
  if (!reply.results.some(({ ban }) => ban)) {
    throw new BadRequest(TOO_MANY_NETWORKS);
  }
  for (const [index, { position }] of jobs.entries()) {
    if (reply.results[index]?.found) {
      found.add(position);
    }
  }

  const retirements = jobs.flatMap(
    ({ retirement }, index) => (reply.results[index]?.ban && retirement) || [],
  );
  await retireSiteBans(importer, retirements);

  const isFull = reply.free === 0 && commands.some(({ kind }) => kind === "ban");
  return [describeMissed(reply), isFull ? LIST_FULL : undefined, reply.evicted ? BANS_EVICTED : undefined];
}
