/** The dialog that temporarily changes a rule for all clients, or reverts such a change. */
import type { VNode } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { formatKey } from "../../../../shared/keys/display.ts";
import type { AttributedRuleChange, LiveRule } from "../../../../shared/protocol/dashboard-stream.ts";
import { LIMIT_MAX } from "../../../../shared/rules/parsing/rule-schema.ts";
import { formatDuration } from "../../../../shared/time.ts";
import { changeRule, type UnconfirmedRuleChange } from "../admin.ts";
import { formatCount, pluralize } from "../format.ts";
import { formatAuthor, formatQuota, formatTimeOfDay } from "../phrases.ts";
import { getRuleKey } from "../stream/state.ts";
import { DURATIONS, ErrorText, handleSubmit, OperatorField, Select } from "./common.tsx";
import { useDashboard, useTask } from "./context.ts";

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

export function RuleDialog({
  request,
  onClose,
}: {
  readonly request: RuleDialogRequest;
  onClose(): void;
}): VNode {
  const { store, model } = useDashboard();
  const { deployed } = store.state;
  const targets: readonly RuleOrPlan[] = [...model.rules.keys()].flatMap((rule) => [
    { rule },
    ...deployed.flatMap(({ name, plan }) => (name === rule && plan !== undefined ? { rule, plan } : [])),
  ]);
  const [fields, setFields] = useState({
    target: Math.max(
      0,
      targets.findIndex(({ rule, plan }) => rule === request.rule && plan === request.plan),
    ),
    kind: request.kind,
    limit: "",
    banLength: "",
    seconds: 3_600,
  });
  /** The API's warning. Sending its `confirm` value shows that the operator has seen it. */
  const [warning, setWarning] = useState<UnconfirmedRuleChange | undefined>(undefined);
  const edit = (change: Partial<typeof fields>): void => {
    setFields((before) => ({ ...before, ...change }));
    setWarning(undefined);
  };
  const task = useTask();
  const dialog = useRef<HTMLDialogElement>(null);
  useLayoutEffect(() => dialog.current?.showModal(), []);

  const { kind, limit, banLength, seconds } = fields;
  const target = targets[fields.target] ?? { rule: "" };
  const isTarget = (name: string, plan: string | undefined): boolean =>
    name === target.rule && (target.plan === undefined || plan === target.plan);
  const describe = (change: AttributedRuleChange): string => describeRuleChange(change, deployed, model.now);
  const submit = async (): Promise<void> => {
    const terms = {
      ...(limit !== "" && { limit: Number(limit) }),
      ...(banLength !== "" && { block_for: banLength }),
    };
    const change =
      kind === "end" ? { seconds: 0 } : kind === "limit" ? { seconds, ...terms } : { seconds, mode: kind };
    const body = {
      ...change,
      plan: target.plan,
      who: store.operator.trim() || undefined,
      confirm: warning?.confirm,
    };
    const unconfirmed = await changeRule(store.requireAccess(), target.rule, body);
    setWarning(unconfirmed);
    if (unconfirmed !== undefined) {
      return;
    }
    dialog.current?.close();
    store.update({
      notice: { text: `${kind === "end" ? "Reverted" : "Changed"} ${formatTarget(target)} for all clients.` },
    });
  };
  const limits = deployed
    .filter(({ name, plan }) => isTarget(name, plan))
    .map((rule) => `${formatQuota(rule)}${rule.plan === undefined ? "" : ` (${formatKey(rule.plan)})`}`);
  const submitLabel = kind === "end" ? "Revert" : "Apply";
  return (
    <dialog ref={dialog} aria-labelledby="rule-dialog-title" onClose={onClose}>
      <form class="form" onSubmit={handleSubmit(() => task.run(submit))}>
        <h2 id="rule-dialog-title">Change a rule for all clients</h2>
        <p class="hint">
          Deployed: {limits.join(", ")}.
          {model.ruleChanges
            .filter(({ rule, plan }) => isTarget(rule, plan))
            .map((change) => ` Now ${describe(change)}.`)}
        </p>
        {/* A warning refers to the values as they were sent. */}
        <fieldset class="form" disabled={task.isRunning}>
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
                New limit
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
        </fieldset>
        <div role="status">
          {warning && (
            <p class="callout warning">
              {warning.clients > 0 &&
                `At least ${pluralize(warning.clients, "client")} would be rejected immediately. `}
              {warning.changes.map((change) => `This replaces a change: ${describe(change)}. `)}
            </p>
          )}
        </div>
        <ErrorText text={task.error} />
        <div class="actions">
          <button type="submit" class="primary" aria-disabled={task.isRunning}>
            {task.isRunning ? "Applying…" : warning ? `${submitLabel} anyway` : submitLabel}
          </button>
          <button type="button" onClick={() => dialog.current?.close()}>
            Cancel
          </button>
        </div>
      </form>
    </dialog>
  );
}
