/** The table of rules, with their traffic and temporary changes. */
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { formatKey } from "../../../../shared/keys/display.ts";
import type { AttributedRuleChange } from "../../../../shared/protocol/manual-change.ts";
import { isUnlimited } from "../../../../shared/unlimited.ts";
import type { LiveRule } from "../../../api/logic/dashboard-stream.ts";
import { formatCount, formatPercent, pluralize } from "../format.ts";
import { formatQuota } from "../phrases.ts";
import { formatSettings } from "../rules/rule-settings.ts";
import { RULES_LOADED_MAX } from "../traffic/rule-traffic.ts";
import { buildBars, RANGES, sumTraffic, type Traffic } from "../traffic/traffic.ts";
import { Card, type Column, Empty, Meter, Pill, sortRows, Table, useSorting } from "./common.tsx";
import { type Dashboard, useDashboard } from "./context.ts";
import { describeRuleChange, formatTarget, RuleDialog, type RuleDialogRequest } from "./rule-dialog.tsx";

/** The live range has no history by rule, so the table sums the current and the two previous minutes. */
const RECENT_MINUTES = { ...RANGES["1h"], bars: 3 };

const MODE_TONES = {
  Enforce: "neutral",
  Shadow: "accent",
  Off: "warning",
  "Not enforced": "warning",
} as const;

interface RuleTableRow {
  readonly rule: LiveRule;
  readonly plans: readonly LiveRule[];
  readonly changes: readonly AttributedRuleChange[];
  readonly traffic: Traffic | undefined;
  readonly limited: number;
}

const getRejectionRate = ({ traffic }: RuleTableRow): number | undefined =>
  traffic === undefined || traffic.requests === 0 ? undefined : traffic.rejected / traffic.requests;

function describeSettings(rule: LiveRule): string {
  const threshold = `threshold ${rule.excessMax === undefined ? "" : "auto ≤ "}${formatCount(rule.threshold)}`;
  return [threshold, formatSettings(rule)].filter(Boolean).join(" · ");
}

const COLUMNS: readonly Column<RuleTableRow>[] = [
  {
    name: "Rule",
    class: "grow",
    getSortValue: ({ rule }) => rule.name,
    render: ({ rule }) => <RuleName rule={rule} />,
  },
  {
    name: "Limit",
    render: renderLimit,
  },
  {
    name: "Mode",
    render: renderMode,
  },
  {
    name: "Requests",
    class: "number wide",
    getSortValue: ({ traffic }) => traffic?.requests,
    render: ({ traffic }) => traffic && formatCount(traffic.requests),
  },
  {
    name: "Rejected",
    class: "number",
    getSortValue: getRejectionRate,
    render: renderRejectionRate,
  },
  {
    name: "Limited",
    class: "number wide",
    getSortValue: ({ limited }) => limited,
    render: ({ limited }) => formatCount(limited),
  },
];

function buildRows({ store, model }: Dashboard): readonly RuleTableRow[] {
  const { state, past, ui } = store;
  const range = ui.range === "2m" ? RECENT_MINUTES : RANGES[ui.range];
  const rules = [...model.rules.values()].filter(
    ({ name }) => ui.ruleFilter === undefined || name === ui.ruleFilter,
  );

  return rules.map((rule): RuleTableRow => {
    const history = store.getTraffic(rule.name);
    const bars = history && buildBars(history, range, model.now);
    return {
      rule,
      plans: [...state.rules.values()].filter(({ name, plan }) => name === rule.name && plan !== undefined),
      changes: model.ruleChanges.filter((change) => change.rule === rule.name),
      traffic: bars && sumTraffic(past ? bars.filter(({ at }) => at === past.at) : bars),
      limited: model.shown.rules.find((entry) => entry.rule === rule.name)?.clients ?? 0,
    };
  });
}

export function RulesCard(): VNode {
  const dashboard = useDashboard();
  const { state, ui } = dashboard.store;
  const [sorting, setSorting] = useSorting();
  const [dialog, setDialog] = useState<RuleDialogRequest | undefined>(undefined);

  const rows = buildRows(dashboard);
  const changes = rows.flatMap((row) => row.changes);
  const changeButton = state.mayChange && rows.length > 0 && (
    <button type="button" onClick={() => setDialog({ kind: "limit", rule: ui.ruleFilter })}>
      Change a rule
    </button>
  );

  return (
    <Card title="Rules" actions={changeButton}>
      {changes.length > 0 && <TemporaryChanges changes={changes} openDialog={setDialog} />}
      {rows.length > 0 ? (
        <Table
          id="rules"
          label="Rules"
          columns={COLUMNS}
          rows={sortRows(rows, COLUMNS, sorting)}
          sorting={sorting}
          onSort={setSorting}
          getKey={({ rule }) => rule.name}
          getClass={(row) => (row.changes.length > 0 ? "is-changed" : undefined)}
        />
      ) : (
        <NoRules />
      )}
      {ui.ruleFilter !== undefined && rows[0] && (
        <p id="rule-settings" class="footnote">
          Settings: {describeSettings(rows[0].rule)}
        </p>
      )}
      {rows.length > RULES_LOADED_MAX && (
        <p class="footnote">
          Traffic is loaded for the first {RULES_LOADED_MAX} rules. Select another rule to load its traffic.
        </p>
      )}
      {dialog && <RuleDialog request={dialog} onClose={() => setDialog(undefined)} />}
    </Card>
  );
}

interface TemporaryChangesProps {
  readonly changes: readonly AttributedRuleChange[];
  openDialog(request: RuleDialogRequest): void;
}

function TemporaryChanges({ changes, openDialog }: TemporaryChangesProps): VNode {
  const { store, model } = useDashboard();
  const { state } = store;

  return (
    <ul id="rule-changes" aria-label="Temporary changes">
      {changes.map((change) => (
        <li key={`${change.id} ${change.ruleVersion}`} class="callout warning">
          <p>
            <b>Temporary change:</b> {describeRuleChange(change, state.deployed, model.now)}.
          </p>
          {state.mayChange && (
            <button
              type="button"
              aria-label={`Revert ${formatTarget(change)}`}
              onClick={() => openDialog({ kind: "end", rule: change.rule, plan: change.plan })}
            >
              Revert
            </button>
          )}
        </li>
      ))}
    </ul>
  );
}

function NoRules(): VNode {
  const { state, ui } = useDashboard().store;

  if (state.beganAt === 0) {
    return <Empty title="Loading rules…" />;
  }
  if (ui.ruleFilter === undefined) {
    return <Empty title="No rules">Add a rule to your limiter, and deploy the Worker.</Empty>;
  }
  return (
    <Empty title={`There is no rule named ${ui.ruleFilter}`}>
      Select “All rules” at the top of the page.
    </Empty>
  );
}

function RuleName({ rule }: { readonly rule: LiveRule }): VNode {
  const { store } = useDashboard();
  return (
    <button
      type="button"
      class="link strong"
      title={rule.guarantee}
      onClick={() => store.update({ ruleFilter: rule.name })}
    >
      {rule.name}
    </button>
  );
}

function getMode(
  { mode, enforceOff, plan }: LiveRule,
  changes: RuleTableRow["changes"],
): keyof typeof MODE_TONES {
  if (changes.some((change) => change.mode === "off" && change.plan === plan)) {
    return "Off";
  }
  if (enforceOff) {
    return "Not enforced";
  }
  return mode === "shadow" ? "Shadow" : "Enforce";
}

function renderLimit({ rule, plans, changes }: RuleTableRow): VNode {
  const describePlan = (plan: LiveRule): string => {
    const mode = getMode(plan, changes);
    const quota = isUnlimited(plan.limit) ? "unlimited" : formatQuota(plan);
    return `${formatKey(plan.plan ?? "")}: ${quota}${mode === getMode(rule, changes) ? "" : ` (${mode})`}`;
  };

  return (
    <>
      {isUnlimited(rule.limit) ? "Unlimited" : formatQuota(rule)}
      {plans.length > 0 && (
        <details class="plans">
          <summary>{pluralize(plans.length, "plan")}</summary>
          <ul>
            {plans.map((plan) => (
              <li key={plan.plan}>{describePlan(plan)}</li>
            ))}
          </ul>
        </details>
      )}
    </>
  );
}

function renderMode({ rule, changes }: RuleTableRow): VNode {
  const mode = getMode(rule, changes);
  return <Pill tone={MODE_TONES[mode]}>{mode}</Pill>;
}

function renderRejectionRate(row: RuleTableRow): VNode | undefined {
  const rate = getRejectionRate(row);
  return rate === undefined ? undefined : (
    <span class="usage" title={`${formatCount(row.traffic?.rejected ?? 0)} rejected`}>
      <Meter fraction={rate} tone="danger" />
      <span class="percent">{formatPercent(rate)}</span>
    </span>
  );
}
