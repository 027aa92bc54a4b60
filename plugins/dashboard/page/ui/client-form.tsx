/** The form for an action on one client: ban it, lift its ban, reset its counter or override its limit. */

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { LIMIT_MAX } from "../../../../shared/rules/bounds/limit-max.ts";
import { UNLIMITED } from "../../../../shared/unlimited.ts";
import type { LiveRule } from "../../../api/logic/dashboard-stream.ts";
import { type ActionDuration, isUnlimited, type OperatorActionKind } from "../admin.ts";
import { changeClient } from "../bans/actions.ts";
import { type ActionScope, buildActions } from "../bans/client-actions.ts";
import { suggestOverride } from "../bans/override-suggestion.ts";
import { toSiteClient } from "../bans/site-ban.ts";
import { describeForecast, getForecast } from "../clients/demand.ts";
import type { LimitedRow } from "../clients/denial-history.ts";
import type { SelectedClient } from "../clients/selected-client.ts";
import { formatCount } from "../format.ts";
import { formatClientKey } from "../key-names.ts";
import { formatList, formatPer } from "../phrases.ts";
import { DURATIONS, ENTRY_DURATIONS, Select } from "./common.tsx";
import { useDashboard, useTask } from "./context.ts";
import { ActionForm } from "./panel.tsx";
import { useReasonField } from "./reason-field.tsx";
import { useOverrideConsent, useReplaceField } from "./replace-field.tsx";

const LABELS: Readonly<Record<OperatorActionKind, readonly [title: string, hint: string, submit: string]>> = {
  unban: [
    "Lift the ban",
    "The client keeps its counter, so it is still rejected if it is over its limit.",
    "Lift the ban",
  ],
  reset: [
    "Reset the counter",
    "Gives the client its whole quota back, and ends an automatic ban. A manual ban stays.",
    "Reset the counter",
  ],
  block: ["Ban this client", "Rejects the client’s requests, whatever its usage.", "Ban client"],
  override: [
    "Override the limit",
    "Applies only to this client. Its usage so far still counts.",
    "Set limit",
  ],
};

interface ClientFormProps {
  readonly kind: OperatorActionKind;
  readonly client: SelectedClient;
  /** Exists while the client is limited. */
  readonly row: LimitedRow | undefined;
  /** The client's current limit and window, once they are known. */
  readonly quota: LiveRule | undefined;
  /** The key of the site-wide ban that the action can set or lift. */
  readonly siteKey: string | undefined;
  /** Switches to another action, or closes the form. */
  setKind(kind: OperatorActionKind | undefined): void;
}

const RELEASE_OPTIONS = [
  [0, "Apply the normal limit"] as const,
  ...DURATIONS.map(([value, label]) => [value, `No limit for ${label}`] as const),
];

interface Forecast {
  readonly text: string;
  /** A limit that would be enough for the client's demand. */
  readonly limit: number;
}

/**
 * Returns the forecast from the time when the form opened. The demand changes every second, which must not move the
 * form's buttons or change its numbers.
 */
function useForecast(row: LimitedRow | undefined): Forecast | undefined {
  const { model } = useDashboard();
  const [forecast] = useState(() => {
    const expected = row && getForecast(row, model.now);
    return (
      row &&
      expected && {
        text: describeForecast(row, expected),
        limit: Math.min(LIMIT_MAX, expected.sufficientLimit),
      }
    );
  });
  return forecast;
}

function listScopes({ kind, client, siteKey }: ClientFormProps): readonly (readonly [ActionScope, string])[] {
  const otherRules = (client.others ?? []).map(([rule]) => rule);
  // A site-wide ban covers the other rules in one entry, so they need no option of their own.
  const canBanSite = kind === "block" && siteKey !== undefined;
  const offersAllRules = otherRules.length > 0 && !canBanSite;

  return [
    ...(siteKey === undefined ? [] : [["site", "The whole site"] as const]),
    ["rule", `Only ${client.rule}`],
    ...(offersAllRules ? [["rules", `All rules: ${formatList([client.rule, ...otherRules])}`] as const] : []),
  ];
}

export function ClientForm(props: ClientFormProps): VNode {
  const { kind, client, row, quota, siteKey, setKind } = props;
  const { store, model } = useDashboard();
  const task = useTask(`The change of ${formatClientKey(client.key)} failed`);
  const rule = model.rules.get(client.rule);
  const forecast = useForecast(row);
  const isInRuleWindow = quota !== undefined && quota.calendar?.unit === rule?.calendar?.unit;
  const suggested = isInRuleWindow && forecast && forecast.limit > quota.limit ? forecast.limit : undefined;
  const isRelease = kind === "unban" || kind === "reset";

  // The fields follow the client's limit, which may still be loading, until the operator edits them.
  const [typedLimit, setLimit] = useState<string | undefined>(undefined);
  const [choseNoLimit, setNoLimit] = useState<boolean | undefined>(undefined);
  const limit = typedLimit ?? String(suggested ?? (quota && rule && suggestOverride(quota, rule)) ?? "");
  const hasNoLimit = choseNoLimit ?? (typedLimit === undefined && isUnlimited(quota?.limit, rule));

  const [seconds, setSeconds] = useState<ActionDuration>(isRelease ? 0 : 3_600);
  const [reason, reasonInput] = useReasonField();
  const [replace, replaceInput] = useReplaceField();
  const [checkOverrides, consentInput] = useOverrideConsent();
  const [chosenScope, setScope] = useState<ActionScope | undefined>(undefined);
  // In the demo, a ban applies to one rule by default, because the demo shows how such a ban spreads.
  const defaultsToSite = siteKey !== undefined && (kind === "unban" || store.ui.view !== "demo");
  const scope = chosenScope ?? (defaultsToSite ? "site" : "rule");

  const others = (client.others ?? []).map(([rule, hash]) => ({ rule, hash, key: hash }));
  const actions = buildActions({
    kind,
    scope,
    seconds,
    limit: hasNoLimit ? UNLIMITED : Number(limit),
    reason,
    replace,
  });
  const setsTemporaryOverride = seconds !== "forever" && actions[0].kind === "override";
  const submit = async (): Promise<void> => {
    if (scope === "site" && siteKey !== undefined) {
      return changeClient(store, [toSiteClient(siteKey)], actions, client);
    }

    const clients = [client, ...(scope === "rules" ? others : [])] as const;
    if (setsTemporaryOverride) {
      await checkOverrides(clients, seconds);
    }
    return changeClient(store, clients, actions);
  };

  const [title, hint, submitLabel] = LABELS[kind];
  const scopes = listScopes(props);
  const changedRules = [client, ...(scope === "rules" ? others : [])].flatMap(
    (one) => model.rules.get(one.rule) ?? [],
  );
  const hasDuration = !(isRelease && scope === "site");
  const hasReason = !isRelease || (seconds !== 0 && scope !== "site");

  return (
    <ActionForm
      {...{ title, hint, submitLabel, task, submit }}
      isDangerous={kind === "block"}
      onClose={() => setKind(undefined)}
    >
      {forecast && (kind === "reset" || kind === "override") && (
        <ForecastNote
          text={forecast.text}
          suggested={kind === "reset" ? suggested : undefined}
          onRaise={() => setKind("override")}
        />
      )}
      <div class="fields">
        {kind === "override" && (
          <LimitField rules={changedRules} limit={limit} isDisabled={hasNoLimit} setLimit={setLimit} />
        )}
        {hasDuration && (
          <Select
            label={isRelease ? "Afterwards" : "Duration"}
            value={seconds}
            options={isRelease ? RELEASE_OPTIONS : ENTRY_DURATIONS}
            onChange={setSeconds}
          />
        )}
      </div>
      {kind === "override" && (
        <label>
          <input
            type="checkbox"
            checked={hasNoLimit}
            onChange={({ currentTarget }) => setNoLimit(currentTarget.checked)}
          />{" "}
          Unlimited
        </label>
      )}
      {scopes.length > 1 && <Select label="Apply to" value={scope} options={scopes} onChange={setScope} />}
      {hasReason && reasonInput}
      {kind === "block" && replaceInput}
      {setsTemporaryOverride && consentInput}
    </ActionForm>
  );
}

interface ForecastNoteProps {
  readonly text: string;
  /** The higher limit to offer instead of the form's action. */
  readonly suggested: number | undefined;
  onRaise(): void;
}

const ForecastNote = ({ text, suggested, onRaise }: ForecastNoteProps): VNode => (
  <div id="forecast" class="callout">
    <p>
      {text}{" "}
      {suggested !== undefined && (
        <button type="button" class="link" onClick={onRaise}>
          Raise the limit to {formatCount(suggested)} instead
        </button>
      )}
    </p>
  </div>
);

/** `per month`, or `per month under api and per day under mail`. */
function describeWindows(rules: readonly LiveRule[]): string {
  const windows = [...new Set(rules.map(formatPer))];
  return formatList(
    windows.length > 1 ? rules.map((rule) => `${formatPer(rule)} under ${rule.name}`) : windows,
  );
}

const LimitField = ({
  rules,
  limit,
  isDisabled,
  setLimit,
}: {
  readonly rules: readonly LiveRule[];
  readonly limit: string;
  readonly isDisabled: boolean;
  setLimit(limit: string): void;
}): VNode => (
  <label class="field">
    New limit {describeWindows(rules)}
    <input
      type="number"
      min={1}
      max={LIMIT_MAX}
      required
      disabled={isDisabled}
      value={limit}
      onInput={({ currentTarget }) => setLimit(currentTarget.value)}
    />
  </label>
);
