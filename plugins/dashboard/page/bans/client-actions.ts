/** What the buttons of a client's panel send, and to which rules. Pure. */
import { looksLikeRequestKey } from "../../../../shared/request/key-text.ts";
import { UNLIMITED } from "../../../../shared/unlimited.ts";
import type { LiveRule } from "../../../api/logic/dashboard-stream.ts";
import type { ActionDuration, OperatorAction, OperatorActionKind } from "../admin.ts";
import type { SelectedClient } from "../clients/selected-client.ts";
import { HASH } from "../snapshot.ts";

export const ACTION_BUTTONS = {
  "Lift ban": "unban",
  "Reset counter": "reset",
  Ban: "block",
  "Override limit": "override",
  "Top up": "top-up",
} as const;

export type PanelAction = (typeof ACTION_BUTTONS)[keyof typeof ACTION_BUTTONS];

/** Where an action applies: on the whole site, under the client's rule, or under all of its rules. */
export type ActionScope = "site" | "rule" | "rules";

/** The values of the form. */
export interface ActionFields {
  readonly kind: OperatorActionKind;
  readonly scope: ActionScope;
  /** After a lifted ban or a reset: how long the client has no limit. */
  readonly seconds: ActionDuration;
  readonly limit: number;
  readonly reason: { readonly reason?: string };
  readonly replace: { readonly replace?: true };
}

/** Returns the actions to send for each rule. */
export function buildActions({
  kind,
  scope,
  seconds,
  limit,
  reason,
  replace,
}: ActionFields): readonly [...OperatorAction[], OperatorAction] {
  if (kind === "block") {
    return [{ kind, seconds, ...reason, ...replace, ...(scope === "site" && { confirm: true }) }];
  }
  if (kind === "override") {
    return [{ kind, seconds, limit, ...reason }];
  }

  const exemption: OperatorAction = { kind: "override", seconds, limit: UNLIMITED, ...reason };
  return seconds !== 0 && scope !== "site" ? [exemption, { kind }] : [{ kind }];
}

/**
 * Returns the client under the other rules that can have its key. A key from code, such as a customer's id, never occurs
 * under a rule that reads its keys from requests.
 * @param isAddress what the isolates that have rejected the client say
 */
export function listOtherRules(
  { rule, key, others = [] }: SelectedClient,
  isAddress: boolean | undefined,
  rules: ReadonlyMap<string, LiveRule>,
): NonNullable<SelectedClient["others"]> {
  const isFromRequest = HASH.test(key) ? isAddress || rules.get(rule)?.readsKeys : looksLikeRequestKey(key);
  return others.filter(([other]) => isFromRequest || !rules.get(other)?.readsKeys);
}
