/** Describes a rule's settings and their effect on a client. Pure. */
import type { CommandResult } from "../../../../shared/protocol/command-result.ts";
import type { RuleSettings } from "../../../../shared/rules/rule-settings.ts";
import { formatCount } from "../format.ts";
import type { ClientRow } from "../snapshot.ts";

/**
 * Formats the notable settings with their names in the configuration: `lease auto · grace 2`. Empty if there
 * are none.
 */
export function formatSettings({ excessMax, lease, grace, spread }: RuleSettings): string {
  const settings: readonly (readonly [name: string, value: string | number | undefined])[] = [
    ["excess_max", excessMax],
    ["lease", lease],
    ["grace", grace],
    ["spread", spread === "off" ? spread : undefined],
  ];
  return settings.flatMap(([name, value]) => (isOn(value) ? [`${name} ${value}`] : [])).join(" · ");
}

const isOn = (value: string | number | undefined): boolean => Boolean(value);

/** Texts for the client's card: the leased amount (`lent`) and the threshold. `null` hides the line. */
export interface SettingFacts {
  readonly lent: string | null;
  readonly threshold: string | null;
}

/**
 * @param row the client as reported by isolates
 * @param account the client as reported by its owner
 */
export function getSettingFacts(
  { excessMax, lease, grace }: RuleSettings,
  row: Pick<ClientRow, "ahead" | "threshold"> | undefined,
  account: Pick<CommandResult, "lent"> | undefined,
): SettingFacts {
  const { ahead = 0, threshold = null } = row ?? {};
  const { lent = 0 } = account ?? {};
  // Both numbers are slightly stale, and the owner's dates from the last lease request. The lower one is the
  // safe estimate.
  const remaining = Math.min(ahead, lent);
  return {
    lent:
      isOn(lease) || isOn(grace)
        ? `${formatCount(lent)}${remaining > 0 ? `, ${formatCount(remaining)} left` : ""}`
        : null,
    threshold: excessMax === undefined ? null : threshold === null ? "–" : formatCount(threshold),
  };
}
