/** The form that gives one client more quota. */
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { LIMIT_MAX } from "../../../../shared/rules/bounds/limit-max.ts";
import { topUpClient } from "../bans/actions.ts";
import type { SelectedClient } from "../clients/selected-client.ts";
import { Select } from "./common.tsx";
import { useDashboard, useTask } from "./context.ts";
import { ActionForm } from "./panel.tsx";

const VALIDITIES = [
  [false, "This period"],
  [true, "Until used"],
] as const;

export function TopUpForm({ client, onClose }: { readonly client: SelectedClient; onClose(): void }): VNode {
  const { store } = useDashboard();
  const task = useTask();
  const [amount, setAmount] = useState("");
  const [carryOver, setCarryOver] = useState<boolean>(false);
  // If a response is lost, a second submission must not add the amount again.
  const [formId] = useState(() => crypto.getRandomValues(new Uint32Array(4)).join("-"));

  const submit = (): Promise<void> =>
    topUpClient(store, client, { amount: Number(amount), carryOver, idempotencyKey: formId });

  return (
    <ActionForm
      title="Top up"
      hint="Adds to the client’s quota, on top of its limit. An amount that is valid until used becomes credits."
      submitLabel="Add quota"
      isDangerous={false}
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
        <Select label="Valid" value={carryOver} options={VALIDITIES} onChange={setCarryOver} />
      </div>
    </ActionForm>
  );
}
