/** The form for an action on one client: ban it, lift its ban, reset its counter or override its limit. */

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { LIMIT_MAX } from "../../../../shared/rules/parsing/rule-schema.ts";
import { type ActionDuration, getMaxLimit, type OperatorAction, type OperatorActionKind } from "../admin.ts";
import { changeClient } from "../bans/actions.ts";
import { toSiteClient } from "../bans/site-ban.ts";
import { describeForecast, getForecast } from "../clients/demand.ts";
import type { LimitedRow } from "../clients/denial-history.ts";
import type { SelectedClient } from "../clients/selected-client.ts";
import { formatCount } from "../format.ts";
import { formatList } from "../phrases.ts";
import { DURATIONS, ENTRY_DURATIONS, Select } from "./common.tsx";
import { useDashboard, useTask } from "./context.ts";
import { ActionForm } from "./panel.tsx";
import { useReasonField } from "./reason-field.tsx";

const LABELS: Readonly<Record<OperatorActionKind, readonly [title: string, hint: string, submit: string]>> = {
  unban: [
    "Lift the ban",
    "The client keeps its counter, so it is still rejected if it is over its limit.",
    "Lift the ban",
  ],
  unblock: [
    "Reset the counter",
    "Gives the client its whole quota back, and lifts any ban.",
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
  /** The client's current limit. */
  readonly limit: number;
  /** The key of the site-wide ban that the action can set or lift. */
  readonly siteKey: string | undefined;
  /** Switches to another action, or closes the form. */
  setKind(kind: OperatorActionKind | undefined): void;
}

export function ClientForm({
  kind,
  client,
  row,
  limit: currentLimit,
  siteKey,
  setKind,
}: ClientFormProps): VNode {
  const { store, model } = useDashboard();
  const task = useTask();
  // The demand changes every second, which must not move the form's buttons or change its numbers.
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
  const suggested = forecast !== undefined && forecast.limit > currentLimit ? forecast.limit : undefined;
  const [limit, setLimit] = useState(String(suggested ?? Math.min(LIMIT_MAX, Math.max(1, 2 * currentLimit))));
  const isRelease = kind === "unban" || kind === "unblock";
  const [seconds, setSeconds] = useState<ActionDuration>(isRelease ? 0 : 3_600);
  const [reason, reasonInput] = useReasonField();
  // The demo shows how the ban of one rule spreads.
  const defaultScope =
    siteKey !== undefined && (kind === "unban" || store.ui.view !== "demo") ? "site" : "rule";
  const [chosenScope, setScope] = useState<"site" | "rule" | "rules" | undefined>(undefined);
  const scope = chosenScope ?? defaultScope;
  const others = (client.others ?? []).map(([rule, hash]) => ({ rule, hash, key: hash }));
  const getActions = (rule: string): readonly [...OperatorAction[], OperatorAction] => {
    if (kind === "block") {
      return [{ kind, seconds, ...reason, ...(scope === "site" && { confirm: true }) }];
    }
    if (kind === "override") {
      return [{ kind, seconds, limit: Number(limit), ...reason }];
    }
    const exemption: OperatorAction = {
      kind: "override",
      seconds,
      limit: getMaxLimit(model.rules.get(rule)),
      ...reason,
    };
    return seconds !== 0 && scope !== "site" ? [exemption, { kind }] : [{ kind }];
  };
  const submit = (): Promise<void> =>
    scope === "site" && siteKey !== undefined
      ? changeClient(store, [toSiteClient(siteKey)], getActions, client)
      : changeClient(store, [client, ...(scope === "rules" ? others : [])], getActions);
  const scopes = [
    ...(siteKey === undefined ? [] : [["site", "The whole site"] as const]),
    ["rule", `Only ${client.rule}`] as const,
    // The site-wide ban covers these rules, in one entry.
    ...(others.length === 0 || (kind === "block" && siteKey !== undefined)
      ? []
      : [["rules", `All rules: ${formatList([client, ...others].map(({ rule }) => rule))}`] as const]),
  ];
  const [title, hint, submitLabel] = LABELS[kind];
  const releaseOptions = [
    [0, "Apply the normal limit"] as const,
    ...DURATIONS.map(([value, label]) => [value, `No limit for ${label}`] as const),
  ];
  return (
    <ActionForm
      {...{ title, hint, submitLabel, task, submit }}
      isDangerous={kind === "block"}
      onClose={() => setKind(undefined)}
    >
      {forecast && (kind === "unblock" || kind === "override") && (
        <div id="forecast" class="callout">
          <p>
            {forecast.text}{" "}
            {kind === "unblock" && suggested !== undefined && (
              <button type="button" class="link" onClick={() => setKind("override")}>
                Raise the limit to {formatCount(suggested)} instead
              </button>
            )}
          </p>
        </div>
      )}
      <div class="fields">
        {kind === "override" && (
          <label class="field">
            New limit
            <input
              type="number"
              min={1}
              max={LIMIT_MAX}
              required
              value={limit}
              onInput={({ currentTarget }) => setLimit(currentTarget.value)}
            />
          </label>
        )}
        {!(isRelease && scope === "site") && (
          <Select
            label={isRelease ? "Afterwards" : "Duration"}
            value={seconds}
            options={isRelease ? releaseOptions : ENTRY_DURATIONS}
            onChange={setSeconds}
          />
        )}
      </div>
      {scopes.length > 1 && <Select label="Apply to" value={scope} options={scopes} onChange={setScope} />}
      {(!isRelease || (seconds !== 0 && scope !== "site")) && reasonInput}
    </ActionForm>
  );
}
