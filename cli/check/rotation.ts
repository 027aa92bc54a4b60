/** For `check --url`: reports a rotation of KEY_SECRET. */
import type { SecretRotation } from "../../shared/rules/ids/counter-identity.ts";
import { adviseSecret, type Deployment } from "../config/deployments.ts";
import type { ResetFindings } from "../ids/resets.ts";

const DAY_MS = 86_400_000;

/** The warning lasts for a billing month. It then becomes a note, because the previous secret may be lost. */
const WARNING_MS = 35 * DAY_MS;

/** Collectors keep usage for this long. */
const USAGE_RETENTION_MS = 400 * DAY_MS;

export function reportRotation(
  rotation: SecretRotation | undefined,
  now: number,
  targets: readonly Deployment[],
): ResetFindings {
  if (rotation === undefined || now - rotation.at > USAGE_RETENTION_MS) {
    return { warnings: [], notes: [] };
  }
  const { at, previous } = rotation;
  const event = `KEY_SECRET was changed on ${new Date(at).toISOString().slice(0, 10)}, which reset all counters, bans and overrides`;
  if (previous === "correct") {
    return { warnings: [], notes: [`${event}. Usage reports and forget also use KEY_SECRET_PREVIOUS`] };
  }
  const cause = previous === "missing" ? "is not set" : "is not the secret from before that change";
  const text = `${event}. KEY_SECRET_PREVIOUS ${cause}, so a client's usage report and forget miss its earlier data. Set it${adviseSecret(targets, "KEY_SECRET_PREVIOUS")}`;
  return now - at > WARNING_MS
    ? { warnings: [], notes: [text] }
    : { warnings: [{ kind: "rotated-secret", text }], notes: [] };
}
