/** The form that bans a network. */
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { describeWideNetwork, parseNetwork } from "../../../../shared/rules/network.ts";
import { changeClient } from "../actions.ts";
import type { ActionDuration } from "../admin.ts";
import { ENTRY_DURATIONS, Select } from "./common.tsx";
import { useDashboard, useTask } from "./context.ts";
import { ActionForm } from "./panel.tsx";

export function NetworkForm({ onClose }: { onClose(): void }): VNode {
  const { store, model } = useDashboard();
  const task = useTask();
  const names = [...model.rules.keys()];
  const [text, setText] = useState("");
  const [rule, setRule] = useState(store.ui.ruleFilter ?? names[0] ?? "");
  const [seconds, setSeconds] = useState<ActionDuration>(3_600);
  const network = parseNetwork(text.trim());
  const submit = async (): Promise<void> => {
    if (network === undefined) throw new Error("Enter a network such as 198.51.100.0/24 or 2001:db8::/48.");
    await changeClient(store, [{ rule, key: network.text, hash: null }], () => [
      { kind: "block", seconds, ...(network.isWide && { confirm: true }) },
    ]);
  };
  return (
    <ActionForm
      title="Ban a network"
      hint="Rejects every request from the network that the rule covers. Calls from code must pass the request or its IP address."
      submitLabel="Ban network"
      isDangerous
      {...{ task, submit, onClose }}
    >
      <div class="fields">
        <label class="field">
          IP range
          <input
            type="text"
            required
            placeholder="198.51.100.0/24"
            spellcheck={false}
            value={text}
            onInput={({ currentTarget }) => setText(currentTarget.value)}
          />
        </label>
        <Select
          label="Rule"
          value={rule}
          options={names.map((name) => [name, name] as const)}
          onChange={setRule}
        />
        <Select label="Duration" value={seconds} options={ENTRY_DURATIONS} onChange={setSeconds} />
      </div>
      {network?.isWide && (
        <div key={network.text} class="callout warning">
          <label>
            <input type="checkbox" required /> {describeWideNetwork(network)}. Ban it anyway.
          </label>
        </div>
      )}
    </ActionForm>
  );
}
