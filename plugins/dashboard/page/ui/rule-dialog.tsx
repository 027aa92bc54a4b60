/** The dialog that temporarily changes a rule for all clients, or reverts such a change. */
import type { VNode } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { formatKey } from "../../../../shared/keys/display.ts";
import type { AttributedRuleChange } from "../../../../shared/protocol/manual-change.ts";
import { LIMIT_MAX } from "../../../../shared/rules/bounds/limit-max.ts";
import { formatDuration } from "../../../../shared/time.ts";
import { isUnlimited } from "../../../../shared/unlimited.ts";
import type { LiveRule } from "../../../api/logic/dashboard-stream.ts";
import {
  getCurrentLimit,
  getPlanLimit,
  hasOtherWindow,
  hasOwnChange,
} from "../../../api/logic/plan-limits.ts";
import { changeRule, type UnconfirmedRuleChange } from "../admin.ts";
import { formatCount, pluralize } from "../format.ts";
import { formatAuthor, formatList, formatPer, formatQuota, formatTimeOfDay } from "../phrases.ts";
import { getRuleKey } from "../stream/state.ts";
import { DURATIONS, ErrorText, handleSubmit, ignoreDoubleClick, OperatorField, Select } from "./common.tsx";
import { type Dashboard, useDashboard, useTask } from "./context.ts";

/** A rule with all its plans, or one plan. */
interface RuleOrPlan {
  readonly rule: string;
  readonly plan?: string | undefined;
}

type ChangeKind = "limit" | "shadow" | "off" | "end";

export interface RuleDialogRequest {
  readonly kind: ChangeKind;
  readonly rule: string | undefined;
  readonly plan?: string | undefined;
}

const KINDS: readonly (readonly [ChangeKind, string])[] = [
  ["limit", "Set a limit or an automatic ban"],
  ["shadow", "Shadow mode: count, but reject nothing"],
  ["off", "Turn off: count nothing"],
  ["end", "Revert to the deployed rule"],
];
const BAN_LENGTHS: readonly (readonly [string, string])[] = [
  ["", "As deployed"],
  ["1m", "1 minute"],
  ["10m", "10 minutes"],
  ["1h", "1 hour"],
  ["1d", "1 day"],
];

export const formatTarget = ({ rule, plan }: RuleOrPlan): string =>
  plan === undefined ? rule : `${rule} (plan ${formatKey(plan)})`;

/** `api allows 5 per hour instead of 100 until 14:30, set by Ana`. */
export function describeRuleChange(
  change: AttributedRuleChange,
  deployed: readonly LiveRule[],
  now: number,
): string {
  const { limit, mode, blockForMs, until, ruleVersion } = change;
  const rule = deployed.find((entry) => getRuleKey(entry) === ruleVersion);
  const effects = [
    limit !== undefined &&
      rule &&
      `allows ${formatQuota({ ...rule, limit })} instead of ${formatCount(rule.limit)}`,
    blockForMs !== undefined && `bans rejected clients for ${formatDuration(blockForMs)}`,
    mode !== undefined && (mode === "off" ? "is off" : "is in shadow mode"),
  ].filter(Boolean);

  return `${formatTarget(change)} ${effects.join(" and ")} until ${formatTimeOfDay(until, now)}, set by ${formatAuthor(change)}`;
}

interface Fields {
  /** An index into the list of rules and plans. */
  readonly target: number;
  readonly kind: ChangeKind;
  readonly limit: string;
  readonly banLength: string;
  readonly seconds: number;
}

/** Returns each rule, followed by its plans. */
function listTargets({ store, model }: Dashboard): readonly RuleOrPlan[] {
  const { deployed } = store.state;
  return [...model.rules.keys()].flatMap((rule) => [
    { rule },
    ...deployed.flatMap(({ name, plan }) => (name === rule && plan !== undefined ? { rule, plan } : [])),
  ]);
}

function getInitialFields(request: RuleDialogRequest, targets: readonly RuleOrPlan[]): Fields {
  const index = targets.findIndex(({ rule, plan }) => rule === request.rule && plan === request.plan);
  return { target: Math.max(0, index), kind: request.kind, limit: "", banLength: "", seconds: 3_600 };
}

/** Returns the change in the form that the API expects. */
function toChange({ kind, limit, banLength, seconds }: Fields): Parameters<typeof changeRule>[2] {
  if (kind === "end") {
    return { seconds: 0 };
  }
  if (kind !== "limit") {
    return { seconds, mode: kind };
  }
  return {
    seconds,
    ...(limit !== "" && { limit: Number(limit) }),
    ...(banLength !== "" && { block_for: banLength }),
  };
}

export function RuleDialog({
  request,
  onClose,
}: {
  readonly request: RuleDialogRequest;
  onClose(): void;
}): VNode {
  const dashboard = useDashboard();
  const { store } = dashboard;
  const targets = listTargets(dashboard);

  const [fields, setFields] = useState(getInitialFields(request, targets));
  /** The API's warning. Sending its `confirm` value shows that the operator has seen it. */
  const [warning, setWarning] = useState<UnconfirmedRuleChange | undefined>(undefined);
  const edit = (change: Partial<Fields>): void => {
    setFields((before) => ({ ...before, ...change }));
    setWarning(undefined);
  };

  const target = targets[fields.target] ?? { rule: "" };
  const task = useTask(`The change of ${formatTarget(target)} failed`);
  const dialog = useRef<HTMLDialogElement>(null);
  useLayoutEffect(() => dialog.current?.showModal(), []);

  const isRevert = fields.kind === "end";
  const submit = async (): Promise<void> => {
    const body = {
      ...toChange(fields),
      plan: target.plan,
      who: store.operator.trim() || undefined,
      confirm: warning?.confirm,
    };
    const unconfirmed = await changeRule(store.requireAccess(), target.rule, body);
    if (unconfirmed !== undefined && !dialog.current?.open) {
      throw new Error("it needs your confirmation. Open the dialog again.");
    }
    setWarning(unconfirmed);
    if (unconfirmed !== undefined) {
      return;
    }

    dialog.current?.close();
    store.update({
      notice: { text: `${isRevert ? "Reverted" : "Changed"} ${formatTarget(target)} for all clients.` },
    });
  };

  const verb = isRevert ? "Revert" : "Apply";
  const submitLabel = warning ? `${verb} anyway` : verb;
  return (
    <dialog ref={dialog} aria-labelledby="rule-dialog-title" onClose={onClose}>
      <form class="form" onSubmit={handleSubmit(() => task.run(submit))}>
        <h2 id="rule-dialog-title">Change a rule for all clients</h2>
        <CurrentLimits target={target} />
        {/* The inputs are disabled while the change is sent, because a warning refers to the values as they were sent. */}
        <fieldset class="form" disabled={task.isRunning}>
          <ChangeInputs fields={fields} targets={targets} edit={edit} />
        </fieldset>
        <div role="status">
          {fields.kind === "limit" && fields.limit !== "" && (
            <PlanEffects target={target} limit={Number(fields.limit)} />
          )}
          {fields.kind !== "limit" && !warning && <ChangedPlans target={target} />}
          {warning && <ChangeWarning warning={warning} />}
        </div>
        <ErrorText text={task.error} />
        <div class="actions">
          <button type="submit" class="primary" aria-disabled={task.isRunning} onClick={ignoreDoubleClick}>
            {task.isRunning ? "Applying…" : submitLabel}
          </button>
          <button type="button" onClick={() => dialog.current?.close()}>
            Cancel
          </button>
        </div>
      </form>
    </dialog>
  );
}

/** The deployed limits of a rule or a plan, and its temporary changes. */
function CurrentLimits({ target }: { readonly target: RuleOrPlan }): VNode {
  const { store, model } = useDashboard();
  const { deployed } = store.state;

  const isTarget = (name: string, plan: string | undefined): boolean =>
    name === target.rule && (target.plan === undefined || plan === target.plan);
  const limits = deployed
    .filter(({ name, plan }) => isTarget(name, plan))
    .map(
      (rule) =>
        `${isUnlimited(rule.limit) ? "unlimited" : formatQuota(rule)}${rule.plan === undefined ? "" : ` (${formatKey(rule.plan)})`}`,
    );
  const changes = model.ruleChanges.filter(({ rule, plan }) => isTarget(rule, plan));

  return (
    <p class="hint">
      Deployed: {limits.join(", ")}.
      {changes.map((change) => ` Now ${describeRuleChange(change, deployed, model.now)}.`)}
    </p>
  );
}

/** Lists the plans that lose their temporary change if the whole rule is reverted, or gets another mode. */
function ChangedPlans({ target }: { readonly target: RuleOrPlan }): VNode | null {
  const { ruleChanges } = useDashboard().model;
  const changes = ruleChanges.filter(({ rule }) => rule === target.rule);
  const ruleChangeId = changes.find(({ plan }) => plan === undefined)?.id;
  const plans = changes.flatMap(({ plan, id }) =>
    plan === undefined || id === ruleChangeId ? [] : formatKey(plan),
  );

  return target.plan !== undefined || plans.length === 0 ? null : (
    <p id="changed-plans" class="callout warning">
      This also ends the separate change of the {plans.length === 1 ? "plan" : "plans"} {formatList(plans)}.
    </p>
  );
}

/** Says what happens to each plan if the whole rule gets this limit. */
function PlanEffects({
  target,
  limit,
}: {
  readonly target: RuleOrPlan;
  readonly limit: number;
}): VNode | null {
  const { store, model } = useDashboard();
  const variants = store.state.deployed
    .filter(({ name }) => name === target.rule)
    .map((rule) => ({
      rule,
      previous: model.ruleChanges.find(({ ruleVersion }) => ruleVersion === getRuleKey(rule)),
    }));
  const base = variants.find(({ rule }) => rule.plan === undefined);
  if (target.plan !== undefined || base === undefined) {
    return null;
  }

  const [lowered, raised, kept]: [string[], string[], string[]] = [[], [], []];
  for (const plan of variants.filter((variant) => variant !== base)) {
    const name = formatKey(plan.rule.plan ?? "");
    const [before, after] = [getCurrentLimit(plan), getPlanLimit(limit, plan, base)];
    if (after !== before) {
      (after < before ? lowered : raised).push(
        `${name} from ${formatCount(before)} to ${formatCount(after)}`,
      );
    } else if (hasOtherWindow(plan, base) || hasOwnChange(plan, base)) {
      kept.push(`${name} at ${formatQuota({ ...plan.rule, limit: before })}`);
    }
  }

  return (
    <>
      <PlanNote id="lowered-plans" verb="also lowers" plans={lowered} />
      <PlanNote id="raised-plans" verb="also raises" plans={raised} />
      <PlanNote id="kept-plans" verb="leaves" plans={kept} />
    </>
  );
}

interface PlanNoteProps {
  readonly id: string;
  readonly verb: string;
  readonly plans: readonly string[];
}

const PlanNote = ({ id, verb, plans }: PlanNoteProps): VNode | null =>
  plans.length === 0 ? null : (
    <p id={id} class="callout warning">
      This {verb} the {plans.length === 1 ? "plan" : "plans"} {formatList(plans)}.
    </p>
  );

interface ChangeInputsProps {
  readonly fields: Fields;
  readonly targets: readonly RuleOrPlan[];
  edit(change: Partial<Fields>): void;
}

function ChangeInputs({ fields, targets, edit }: ChangeInputsProps): VNode {
  const { kind, limit, banLength, seconds } = fields;
  const target = targets[fields.target];
  const rule = useDashboard().store.state.deployed.find(
    ({ name, plan }) => name === target?.rule && plan === target.plan,
  );

  return (
    <>
      <Select
        label="Rule"
        value={fields.target}
        options={targets.map((entry, index) => [index, formatTarget(entry)])}
        onChange={(index) => edit({ target: index })}
      />
      <Select label="Change" value={kind} options={KINDS} onChange={(value) => edit({ kind: value })} />
      {kind === "limit" && (
        <div class="fields">
          <label class="field">
            New limit {rule && formatPer(rule)}
            <input
              type="number"
              min={0}
              max={LIMIT_MAX}
              required={banLength === ""}
              value={limit}
              onInput={({ currentTarget }) => edit({ limit: currentTarget.value })}
            />
          </label>
          <Select
            label="Ban rejected clients for"
            value={banLength}
            options={BAN_LENGTHS}
            onChange={(value) => edit({ banLength: value })}
          />
        </div>
      )}
      <div class="fields">
        {kind !== "end" && (
          <Select
            label="Duration"
            value={seconds}
            options={DURATIONS.slice(1)}
            onChange={(value) => edit({ seconds: value })}
          />
        )}
        <OperatorField />
      </div>
    </>
  );
}

function ChangeWarning({ warning }: { readonly warning: UnconfirmedRuleChange }): VNode {
  const { store, model } = useDashboard();
  const describe = (change: AttributedRuleChange): string =>
    describeRuleChange(change, store.state.deployed, model.now);

  return (
    <p class="callout warning">
      {warning.clients > 0 &&
        `At least ${pluralize(warning.clients, "client")} would be rejected immediately. `}
      {warning.changes.map((change) => `This replaces a change: ${describe(change)}. `)}
    </p>
  );
}
