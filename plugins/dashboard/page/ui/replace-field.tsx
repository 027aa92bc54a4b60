/** The inputs with which an operator lets a new ban or override replace one that would last longer. */

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { fetchLongerOverride } from "../admin.ts";
import { REPLACE_LABEL } from "../bans/action-notice.ts";
import type { SelectedClient } from "../clients/selected-client.ts";
import { formatCount } from "../format.ts";
import { formatList, formatUntil } from "../phrases.ts";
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
 * if it finds a longer override that the checkbox does not name yet. It asks the owners, because the stream reports only
 * recent changes.
 */
export function useOverrideConsent(): readonly [
  check: (clients: readonly SelectedClient[], seconds: number) => Promise<void>,
  input: VNode | false,
] {
  const { store } = useDashboard();
  const [named, setNamed] = useState<readonly string[]>([]);

  const describe = async (client: SelectedClient, seconds: number): Promise<readonly string[]> => {
    const { now } = store;
    const longer = await fetchLongerOverride(store.requireAccess(), client, now + 1_000 * seconds);
    return longer
      ? [`${formatCount(longer.limit)} under ${client.rule} ${formatUntil(longer.until, now)}`]
      : [];
  };
  const check = async (clients: readonly SelectedClient[], seconds: number): Promise<void> => {
    const found = (await Promise.all(clients.map((client) => describe(client, seconds)))).flat();
    if (found.some((override) => !named.includes(override))) {
      setNamed(found);
      throw new Error("Nothing was changed yet. Confirm that you want to replace the longer override.");
    }
  };

  const input = named.length > 0 && (
    <div key={named.join()} class="callout warning">
      <label>
        <input type="checkbox" required /> The client has an override of {formatList(named)}. It does not
        return when a shorter one ends. Replace it anyway.
      </label>
    </div>
  );
  return [check, input];
}
