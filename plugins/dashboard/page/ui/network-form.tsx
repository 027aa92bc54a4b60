/** The form that bans an IP address or a network. */

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { ClientAddress } from "../../../../shared/request/address.ts";
import { describeWideNetwork, parseNetwork } from "../../../../shared/rules/lists/network.ts";
import { WHOLE_SITE } from "../../../../shared/rules/lists/site-bans.ts";
import type { ActionDuration } from "../admin.ts";
import { changeClient } from "../bans/actions.ts";
import { ENTRY_DURATIONS, Select } from "./common.tsx";
import { useDashboard, useTask } from "./context.ts";
import { ActionForm } from "./panel.tsx";
import { useReasonField } from "./reason-field.tsx";
import { useReplaceField } from "./replace-field.tsx";

export function NetworkForm({ onClose }: { onClose(): void }): VNode {
  const { store, model } = useDashboard();
  const task = useTask("The ban failed");
  const names = [...model.rules.keys()];
  const [text, setText] = useState("");
  const [rule, setRule] = useState(store.ui.ruleFilter ?? WHOLE_SITE);
  const [seconds, setSeconds] = useState<ActionDuration>(3_600);
  const [reason, reasonInput] = useReasonField();
  const [replace, replaceInput] = useReplaceField();
  const network = parseNetwork(text.trim());
  const submit = async (): Promise<void> => {
    const address = new ClientAddress().read(text.trim()).format(64);
    // Under one rule, only the ban of a network applies whatever the rule counts by.
    const asNetwork =
      address && (address.includes("/") ? address : `${address}/${address.includes(":") ? 128 : 32}`);
    const key = network?.text ?? (address && rule === WHOLE_SITE ? text.trim() : asNetwork);
    if (key === undefined) {
      throw new Error("Enter an IP address, or a network such as 198.51.100.0/24 or 2001:db8::/48.");
    }
    await changeClient(
      store,
      [{ rule, key, hash: null }],
      [{ kind: "block", seconds, ...reason, ...replace, ...(network?.isWide && { confirm: true }) }],
    );
  };
  return (
    <ActionForm
      title="Ban an address or network"
      hint="Rejects its requests, whatever their key. Calls from code must pass the request or its IP address."
      submitLabel="Ban"
      isDangerous
      {...{ task, submit, onClose }}
    >
      <div class="fields">
        <label class="field">
          IP address or range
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
          label="Apply to"
          value={rule}
          options={[[WHOLE_SITE, "The whole site"], ...names.map((name) => [name, `Only ${name}`] as const)]}
          onChange={setRule}
        />
        <Select label="Duration" value={seconds} options={ENTRY_DURATIONS} onChange={setSeconds} />
      </div>
      {reasonInput}
      {replaceInput}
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
