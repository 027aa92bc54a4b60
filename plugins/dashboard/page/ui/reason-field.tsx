/** The input for the reason of a ban or an override. */

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { REASON_MAX } from "../../../../shared/protocol/reasons.ts";

/** Returns the fields for the API call, and the input that sets them. */
export function useReasonField(): readonly [fields: { readonly reason?: string }, input: VNode] {
  const [text, setText] = useState("");
  const reason = text.trim();

  const input = (
    <label class="field">
      Reason (optional)
      <input
        type="text"
        maxLength={REASON_MAX}
        autocomplete="off"
        value={text}
        onInput={({ currentTarget }) => setText(currentTarget.value)}
      />
    </label>
  );
  return [reason === "" ? {} : { reason }, input];
}
