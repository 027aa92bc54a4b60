/** The inputs with which an operator lets a new ban or override replace one that would last longer. */

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { fetchPermanentLimit } from "../admin.ts";
import { REPLACE_LABEL } from "../bans/action-notice.ts";
import type { SelectedClient } from "../clients/selected-client.ts";
import { formatCount } from "../format.ts";
import { formatList } from "../phrases.ts";
import { useDashboard } from "./context.ts";

/** Returns the fields for the API call of a ban, and the input that sets them. */
export function useReplaceField(): readonly [fields: { readonly replace?: true }, input: VNode] {
  const [isChecked, setChecked] = useState(false);

  const input = (
    <label>
      <input
        type="checkbox"
        checked={isChecked}
        onChange={({ currentTarget }) => setChecked(currentTarget.checked)}
      />{" "}
      {REPLACE_LABEL}
    </label>
  );
  return [isChecked ? { replace: true } : {}, input];
}

/**
 * Returns a check to run before a temporary override is set, and the checkbox that the form then requires. The check rejects
 * if it finds a permanent override that the checkbox does not name yet. It asks the owners, because the stream reports
 * only recent changes.
 */
export function useOverrideConsent(): readonly [
  check: (clients: readonly SelectedClient[]) => Promise<void>,
  input: VNode | false,
] {
  const { store } = useDashboard();
  const [named, setNamed] = useState<readonly string[]>([]);

  const describe = async (client: SelectedClient): Promise<readonly string[]> => {
    const limit = await fetchPermanentLimit(store.requireAccess(), client);
    return limit === undefined ? [] : [`${formatCount(limit)} under ${client.rule}`];
  };
  const check = async (clients: readonly SelectedClient[]): Promise<void> => {
    const found = (await Promise.all(clients.map(describe))).flat();
    if (found.some((override) => !named.includes(override))) {
      setNamed(found);
      throw new Error("Nothing was changed yet. Confirm that you want to replace the permanent override.");
    }
  };

  const input = named.length > 0 && (
    <div key={named.join()} class="callout warning">
      <label>
        <input type="checkbox" required /> The client has a permanent override of {formatList(named)}, which
        does not return when a temporary one ends. Replace it anyway.
      </label>
    </div>
  );
  return [check, input];
}
