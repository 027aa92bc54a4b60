/** The form that gives one client more quota, or takes its credits back. */
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { LIMIT_MAX } from "../../../../shared/rules/bounds/limit-max.ts";
import type { LiveRule } from "../../../api/logic/dashboard-stream.ts";
import { topUpClient } from "../bans/actions.ts";
import type { SelectedClient } from "../clients/selected-client.ts";
import { formatClientKey } from "../key-names.ts";
import { Select } from "./common.tsx";
import { useDashboard, useTask } from "./context.ts";
import { ActionForm } from "./panel.tsx";

interface TopUpFormProps {
  readonly client: SelectedClient;
  /** The client's limit and window, once they are known. */
  readonly quota: LiveRule | undefined;
  onClose(): void;
}

export function TopUpForm({ client, quota, onClose }: TopUpFormProps): VNode {
  const { store, model } = useDashboard();
  const task = useTask(`The top-up of ${formatClientKey(client.key)} failed`);
  const [amount, setAmount] = useState("");
  const [validity, setValidity] = useState<"period" | "credits">("period");
  const [isTakeBack, setTakeBack] = useState(false);
  // If a response is lost, a second submission must not add the amount again.
  const [formId] = useState(() => crypto.getRandomValues(new Uint32Array(4)).join("-"));

  const allowsCredits = model.rules.get(client.rule)?.topUp === "credits";
  const submit = (): Promise<void> =>
    topUpClient(store, client, {
      amount: isTakeBack ? -Number(amount) : Number(amount),
      carryOver: isTakeBack || validity === "credits",
      idempotencyKey: formId,
    });

  const hasPeriods = (quota ?? model.rules.get(client.rule))?.calendar?.unit !== "forever";
  const validities = [
    ["period", hasPeriods ? "This period" : "Permanently, without credits"],
    ["credits", "Until used"],
  ] as const;
  const hint = allowsCredits
    ? "Adds to the client’s quota, on top of its limit. An amount that is valid until used becomes credits."
    : `Adds to the client’s quota${hasPeriods ? " in this period" : ""}, on top of its limit.`;
  return (
    <ActionForm
      title="Top up"
      hint={isTakeBack ? "Removes credits. If the client has spent them, it owes the difference." : hint}
      submitLabel={isTakeBack ? "Take back" : "Add quota"}
      isDangerous={isTakeBack}
      {...{ task, submit, onClose }}
    >
      <div class="fields">
        <label class="field">
          Amount
          <input
            type="number"
            min={1}
            max={LIMIT_MAX}
            required
            value={amount}
            onInput={({ currentTarget }) => setAmount(currentTarget.value)}
          />
        </label>
        {allowsCredits && !isTakeBack && (
          <Select label="Valid" value={validity} options={validities} onChange={setValidity} />
        )}
      </div>
      {allowsCredits && (
        <label>
          <input
            type="checkbox"
            checked={isTakeBack}
            onChange={({ currentTarget }) => setTakeBack(currentTarget.checked)}
          />{" "}
          Take credits back instead
        </label>
      )}
    </ActionForm>
  );
}
