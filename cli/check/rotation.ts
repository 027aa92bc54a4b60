/** For `check --url`: reports what depends on other secrets than the Worker's current one. */
import { isForever } from "../../shared/forever.ts";
import { quote } from "../../shared/quote.ts";
import type {
  DeploymentDetails,
  PreviousSecretUse,
  SecretRotation,
  StrandedEntries,
  WaitingEntries,
} from "../../shared/rules/ids/counter-identity.ts";
import { adviseSecret, type Deployment } from "../config/deployments.ts";
import type { ResetFinding, ResetFindings } from "../ids/resets.ts";
import { formatNumber } from "../terminal/columns.ts";
import { selectListed } from "./waiting-entries.ts";

const DAY_MS = 86_400_000;

/** The warning lasts for a billing month. The previous secret may be lost, or deleted on purpose. */
const WARNING_MS = 35 * DAY_MS;

export async function reportSecrets(
  url: string,
  details: DeploymentDetails,
  now: number,
  targets: readonly Deployment[],
): Promise<ResetFindings> {
  const { rotation, previousSecret, stranded = [], rulesWithOtherSecret = [], limiters } = details;
  const advice = adviseSecret(targets, "KEY_SECRET_PREVIOUS");
  const hasUsage = limiters.some(({ rules }) => rules.some((rule) => rule.hasUsage));
  const lacksPrevious =
    rotation !== undefined && rotation.previous !== "correct" && now - rotation.at <= WARNING_MS;
  const listed = await selectListed<WaitingEntries>(url, [
    ...stranded,
    ...(previousSecret ? [previousSecret] : []),
  ]);
  const previous = previousSecret && {
    ...previousSecret,
    count: listed.includes(previousSecret) ? previousSecret.count : 0,
  };

  return {
    warnings: [
      ...(lacksPrevious ? [describeRotation(rotation, advice)] : []),
      ...stranded
        .filter((entries) => listed.includes(entries))
        .map((entries) => describeStranded(entries, advice)),
      ...rulesWithOtherSecret.map(describeOtherSecret),
    ],
    notes: previous === undefined || lacksPrevious ? [] : [describePrevious(previous, hasUsage, now)],
  };
}

const formatDay = (time: number): string => new Date(time).toISOString().slice(0, 10);

const countEntries = (count: number): string =>
  count === 1 ? "1 entry waits" : `up to ${formatNumber(count)} entries wait`;

function describeRotation({ at, previous }: SecretRotation, advice: string): ResetFinding {
  const cause = previous === "missing" ? "is not set" : "is not the secret from before that change";
  const text = `KEY_SECRET was changed on ${formatDay(at)}. KEY_SECRET_PREVIOUS ${cause}, so long quotas have restarted, and a client's usage report and forget miss its earlier data. Set it${advice}`;
  return { kind: "rotated-secret", text };
}

const describeStranded = ({ rule, count }: StrandedEntries, advice: string): ResetFinding => ({
  kind: "stranded-entries",
  rule,
  text: `${countEntries(count)} under a secret that the Worker lacks. Such bans, overrides and credits do not apply. Set KEY_SECRET_PREVIOUS to that secret${advice}`,
});

const describeOtherSecret = (rule: string): ResetFinding => ({
  kind: "different-secret",
  rule,
  text: `another Worker or version keeps running a rule named ${quote(rule)} on the same Durable Objects, with a different secret. Give both the same KEY_SECRET, or rename one of the rules`,
});

function describePrevious(
  { count, neededUntil, isComplete }: PreviousSecretUse,
  hasUsage: boolean,
  now: number,
): string {
  const reasons = [
    count > 0 &&
      `${countEntries(count)} under it. Move such entries with export --inactive --keys FILE, and import`,
    isForever(neededUntil)
      ? 'clients can have counts under it for as long as a rule has the window "forever"'
      : neededUntil > now && `clients can have accounts under it until ${formatDay(neededUntil + DAY_MS)}`,
    !isComplete && "some regions have not reported what depends on it",
  ].filter(Boolean);
  if (reasons.length > 0) {
    return `keep KEY_SECRET_PREVIOUS: ${reasons.join("; ")}`;
  }

  const caveat = hasUsage ? ". Usage reports and forget then miss the usage that was recorded under it" : "";
  return `KEY_SECRET_PREVIOUS may be deleted or replaced${caveat}`;
}
