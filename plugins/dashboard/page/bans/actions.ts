/** Executes an operator's actions, and shows their effect without waiting for the hubs to report it. */
import { BULK_CHANGE_MAX, type CommonAttributes } from "../../../../shared/protocol/bulk-change.ts";
import { looksLikeIpAddress } from "../../../../shared/request/key-text.ts";
import { isOneClient, WHOLE_SITE } from "../../../../shared/rules/lists/site-bans.ts";
import {
  type ActionDuration,
  type ActionResult,
  type ApiAccess,
  changeInBulk,
  executeAction,
  executeTopUp,
  fetchBanWarning,
  inspectClient,
  type OperatorAction,
  type TopUp,
} from "../admin.ts";
import { listNetworkBanned } from "../clients/denial-history.ts";
import type { SelectedClient } from "../clients/selected-client.ts";
import { formatCount, getErrorMessage, pluralize } from "../format.ts";
import { formatClientKey } from "../key-names.ts";
import type { State } from "../stream/state.ts";
import { buildNotice, DONE_TEXTS, describeRemainder, type Notice, REPLACE_ADVICE } from "./action-notice.ts";
import { AnnouncedBans } from "./announced-bans.ts";

/** The part of the store that actions use. */
export interface ActionStore {
  readonly state: State;
  readonly now: number;
  readonly operator: string;
  readonly searchedKeys: Map<string, string>;
  requireAccess(): ApiAccess;
  update(change: { readonly notice: Notice }): void;
}

const getAuthor = ({ operator }: ActionStore): { readonly who?: string } =>
  operator.trim() === "" ? {} : { who: operator.trim() };

/** Converts the fields of a call to those of a manual change. */
const toChangeFields = <T extends { readonly seconds?: ActionDuration }>({ seconds, ...fields }: T) => ({
  ...fields,
  ...(seconds === "forever" ? { forever: true as const } : seconds !== undefined && { seconds }),
});

async function executeOne(
  store: ActionStore,
  client: SelectedClient,
  action: OperatorAction,
): Promise<ActionResult> {
  const sentAt = store.now;
  const { kind: what, ...fields } = { ...action, ...getAuthor(store) };
  const result = await executeAction(store.requireAccess(), client, { kind: what, ...fields });
  store.state.ownCommands += 1;
  const { rule, key, hash } = client;
  store.state.changes.addManualChange(hash ?? undefined, store.now);
  if (rule === WHOLE_SITE && result.key?.startsWith("hash=") && looksLikeIpAddress(key)) {
    store.searchedKeys.set(result.key, `ip=${key}`);
  }

  const foundNothing = result.found === false && what !== "reset";
  if (hash !== null && !result.keptLongerBan && !foundNothing) {
    store.state.everywhere.addOwnChange(
      { ...toChangeFields(fields), what, rule, key, hash, at: store.now, by: "you" },
      sentAt,
    );
  }
  return result;
}

/** Names a remaining ban that the stream has reported. The Worker cannot find every ban from a hash. */
function describeKnownBan(
  { state, now }: ActionStore,
  client: SelectedClient,
  isSiteLift: boolean,
): string | undefined {
  const ban = listNetworkBanned(state, now).find(
    ({ rule, hash }) => rule === client.rule && hash === client.hash,
  )?.networkBan;
  const describe = (reason: string): string => `the client is still rejected, because ${reason}`;
  if (ban && !(ban.isSiteWide && isOneClient(ban.network))) {
    return describe(`its network ${ban.network} is banned`);
  }
  if (!isSiteLift) {
    return ban && describe("it is banned on the whole site");
  }
  return new AnnouncedBans(state, now).getEnd(client)
    ? describe(`it is banned under ${client.rule}`)
    : undefined;
}

/**
 * Changes one client under one or more rules. Rejects with a message for the operator.
 * @param actions the actions for each rule, in order. The last action describes the result.
 * @param shownAs the client that a site-wide change is for
 */
export async function changeClient(
  store: ActionStore,
  [client, ...others]: readonly [SelectedClient, ...SelectedClient[]],
  actions: readonly [...OperatorAction[], OperatorAction],
  shownAs?: SelectedClient,
): Promise<void> {
  const clients = [client, ...others];
  const lastAction = actions.at(-1) as OperatorAction;
  // Under the other rules the client is named by its hash, which does not show its network.
  const findBanByKey = async ({ rule }: SelectedClient): Promise<string | undefined> =>
    rule === client.rule
      ? undefined
      : fetchBanWarning(store.requireAccess(), { ...client, rule }).catch(() => undefined);
  const results = await Promise.allSettled(
    clients.map(async (entry) => {
      let result: ActionResult = { effectiveAt: 0, warning: undefined };
      for (const action of actions) {
        result = await executeOne(store, entry, action);
      }
      const remaining =
        lastAction.kind === "block"
          ? undefined
          : (describeKnownBan(store, shownAs ?? entry, shownAs !== undefined) ?? (await findBanByKey(entry)));
      return {
        ...result,
        rule: entry.rule,
        warning: shownAs ? (remaining ?? result.warning) : (result.warning ?? remaining),
      };
    }),
  );
  const failures = results.flatMap((result, index) =>
    result.status === "rejected"
      ? `${others.length > 0 ? `Under ${clients[index]?.rule}, ` : ""}${getErrorMessage(result.reason)}`
      : [],
  );
  const succeeded = results.length - failures.length;
  if (failures.length > 0) {
    throw new Error(
      `${succeeded > 0 ? `Done under ${succeeded} of ${results.length} rules. ` : ""}${failures.join("; ")}`,
    );
  }
  const changes = results.flatMap((result) => (result.status === "fulfilled" ? result.value : []));
  const shown = changes[0]?.key;
  const name = formatClientKey(shownAs?.key ?? (shown === `ip=${client.key}` ? shown : client.key));
  store.update({ notice: buildNotice(lastAction, name, changes, store.now) });
}

/** Rejects with a message for the operator. */
export async function topUpClient(store: ActionStore, client: SelectedClient, topUp: TopUp): Promise<void> {
  const { amount, carryOver } = topUp;
  const { rule, key, hash } = client;
  const sentAt = store.now;
  const result = await executeTopUp(store.requireAccess(), client, { ...topUp, ...getAuthor(store) });
  store.state.changes.addManualChange(hash ?? undefined, store.now);
  if (hash !== null && !result.duplicate && result.warning === undefined) {
    const change = { what: "top-up", amount, carryOver: carryOver || undefined, ...getAuthor(store) };
    store.state.everywhere.addOwnChange({ ...change, rule, key, hash, at: store.now, by: "you" }, sentAt);
  }

  // The top-up has taken effect, so a failed inspection must not fail it.
  const remainder = await inspectClient(store.requireAccess(), client).then(
    (status) => describeRemainder("top-up", status, store.now) ?? describeKnownBan(store, client, false),
    () => "the client's status could not be read",
  );
  const warning = result.warning ?? remainder;

  const target = `the ${carryOver ? "credits" : "quota"} of ${formatClientKey(key)} under ${rule}`;
  const done =
    amount < 0
      ? `Took back ${formatCount(-amount)} from ${target}.`
      : `Added ${formatCount(amount)} to ${target}.`;
  store.update({
    notice: { text: warning ? `${done} Warning: ${warning}.` : done, isError: warning !== undefined },
  });
}

export interface GroupAction {
  readonly what: "block" | "unban" | "reset";
  readonly rule: string;
  readonly common: CommonAttributes;
  readonly seconds?: ActionDuration;
  readonly replace?: true;
  readonly reason?: string;
}

/** Changes clients in batches. Stops at the first error, because it would affect all further batches. */
export async function changeGroup(
  store: ActionStore,
  action: GroupAction,
  hashes: readonly string[],
  onProgress: (done: number) => void,
): Promise<void> {
  const { common, ...fields } = { ...action, ...getAuthor(store) };
  const sentAt = store.now;
  let reached = 0;
  let kept = 0;
  const summarize = (): string =>
    `${DONE_TEXTS[action.what]} ${formatCount(reached - kept)} of ${pluralize(hashes.length, "client")} under ${action.rule}.`;
  for (let from = 0; from < hashes.length; from += BULK_CHANGE_MAX) {
    onProgress(from);
    const body = { ...fields, common, keys: hashes.slice(from, from + BULK_CHANGE_MAX) };
    try {
      const result = await changeInBulk(store.requireAccess(), body);
      reached += result.reached;
      kept += result.keptLongerBans ?? 0;
    } catch (error) {
      throw new Error(`${reached === 0 ? "" : `${summarize()} `}${getErrorMessage(error)}`);
    }
  }
  const hash = JSON.stringify(common);
  if (reached > kept) {
    store.state.ownCommands += 1;
    store.state.everywhere.addOwnChange(
      { ...toChangeFields(fields), hash, key: hash, clients: reached - kept, at: store.now, by: "you" },
      sentAt,
    );
  }

  const missed = hashes.length - reached;
  const hint =
    missed === 0 ? "" : ` ${pluralize(missed, "client")} could not be reached. It is safe to try again.`;
  const keptHint =
    kept === 0
      ? ""
      : ` A longer ban stays in force for ${pluralize(kept, "client")}. To replace it, ${REPLACE_ADVICE}.`;
  store.update({ notice: { text: `${summarize()}${keptHint}${hint}`, isError: missed + kept > 0 } });
}
