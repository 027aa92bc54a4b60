/** The side panel for a group of similar clients, which can be banned, unbanned or reset together. */
import type { VNode } from "preact";
import { useEffect, useState } from "preact/hooks";
import { formatKey } from "../../../../shared/keys/display.ts";
import { type ActionDuration, fetchRoute } from "../admin.ts";
import { changeGroup, type GroupAction } from "../bans/actions.ts";
import { loadGroupMembers } from "../bans/ban-list.ts";
import { buildTableRows, findGroupBan } from "../clients/client-table.ts";
import type { GroupLine } from "../clients/limited-overview.ts";
import { formatCount, pluralize } from "../format.ts";
import { formatAuthor, formatQuota, formatTimeOfDay, formatUntil } from "../phrases.ts";
import type { GetRoute } from "../view-loader.ts";
import { StatusPill } from "./clients.tsx";
import { ENTRY_DURATIONS, ErrorText, Facts, Select } from "./common.tsx";
import { useDashboard, useTask } from "./context.ts";
import { ActionForm, Panel } from "./panel.tsx";
import { useReasonField } from "./reason-field.tsx";
import { useReplaceField } from "./replace-field.tsx";

const LABELS: Readonly<
  Record<GroupAction["what"], readonly [button: string, title: string, effect: string]>
> = {
  unban: ["Lift bans", "Lift the bans of", "These clients keep their counters."],
  reset: [
    "Reset counters",
    "Reset the counters of",
    "Gives these clients their whole quota back, and ends their automatic bans. Manual bans stay.",
  ],
  block: ["Ban all", "Ban", "Rejects every request of these clients."],
};

/** Describes whether the group looks like an attack, or like legitimate clients whose limit is too low. */
function describeRegulars({ clients, regulars }: GroupLine): string {
  if (regulars === 0) {
    return "All of these clients are new, which suggests an attack.";
  }
  const summary = `${formatCount(regulars)} of these clients ${regulars === 1 ? "was" : "were"} allowed for a long time before.`;
  return regulars > clients / 2 ? `${summary} The limit may be too low.` : summary;
}

export function GroupPanel({ selected }: { readonly selected: GroupLine }): VNode {
  const { store, model } = useDashboard();
  const [action, setAction] = useState<GroupAction["what"] | undefined>(undefined);
  const line = model.shown.lines.find(({ id }) => id === selected.id);
  const group = line?.kind === "group" ? line : selected;
  const { rule, common, clients, since, quota } = group;
  const ban = findGroupBan(model.activeChanges, group);
  const rows = buildTableRows(store.state, model.shown.lines, store.past ? undefined : model.snapshot);
  const row = rows.find(({ id }) => id === selected.id);
  const hasBans = ban !== undefined || row?.status === "banned";
  return (
    <Panel
      title={pluralize(clients, "similar client")}
      subtitle={
        <>
          {row ? <StatusPill {...row} /> : ban && <StatusPill status="banned" />} Rule <b>{rule}</b>
        </>
      }
    >
      <p>{line ? describeRegulars(group) : "This group is no longer listed as limited."}</p>
      {ban && (
        <p class="callout warning">
          {formatAuthor(ban)} banned {pluralize(ban.clients ?? 0, "client")}{" "}
          {formatUntil(ban.until, model.now)}.
        </p>
      )}
      {store.state.mayChange && (
        <div class="actions">
          {(["unban", "reset", "block"] as const)
            .filter((what) => what !== "unban" || hasBans)
            .map((what) => (
              <button
                key={what}
                type="button"
                aria-expanded={action === what}
                onClick={() => setAction(action === what ? undefined : what)}
              >
                {LABELS[what][0]}
              </button>
            ))}
        </div>
      )}
      {action && <GroupForm key={action} what={action} group={group} onClose={() => setAction(undefined)} />}
      <Facts
        facts={[
          ["Limited since", formatTimeOfDay(since, model.now)],
          ["Limit", quota && !quota.isWindowUnknown && formatQuota(quota)],
          ["Request", common.path && formatKey(common.path)],
          ["User agent", common.agent && formatKey(common.agent)],
          ["Network", common.network && formatKey(common.network)],
          ["Country", common.country && formatKey(common.country)],
        ]}
      />
    </Panel>
  );
}

interface GroupFormProps {
  readonly what: GroupAction["what"];
  readonly group: GroupLine;
  onClose(): void;
}

function GroupForm({ what, group: { rule, common, clients }, onClose }: GroupFormProps): VNode {
  const { store, model } = useDashboard();
  const task = useTask("The change of the group failed");
  const [seconds, setSeconds] = useState<ActionDuration>(3_600);
  const [reason, reasonInput] = useReasonField();
  const [replace, replaceInput] = useReplaceField();
  const [done, setDone] = useState(0);
  // The action applies to the clients that the form has announced, even if the group changes meanwhile.
  const [hashes, setHashes] = useState<readonly string[] | undefined>(undefined);
  const loading = useTask("The group could not be loaded");
  useEffect(() => {
    const get: GetRoute = (route) => fetchRoute(store.requireAccess(), route);
    loading.run(async () => setHashes(await loadGroupMembers(store.state, get, { rule, common }, model.now)));
  }, []);

  if (loading.error !== undefined) {
    return <ErrorText text={`The clients’ bans could not be loaded: ${loading.error}`} />;
  }
  if (hashes === undefined) {
    return <p role="status">Loading…</p>;
  }
  if (hashes.length === 0) {
    return <p class="callout">These clients no longer form this group, or have bans of their own.</p>;
  }
  const isBan = what === "block";
  const [, verb, effect] = LABELS[what];
  const title = `${verb} ${pluralize(hashes.length, "client")}`;
  const partial =
    hashes.length < clients
      ? ` The group has about ${formatCount(clients)} clients, but the others are left out or not known individually.`
      : "";
  return (
    <ActionForm
      {...{ title, task, onClose }}
      hint={`${effect} Clients with a row or a ban of their own are not affected.${partial}`}
      submitLabel={task.isRunning ? `${formatCount(done)} of ${formatCount(hashes.length)}…` : title}
      isDangerous={isBan}
      submit={() =>
        changeGroup(
          store,
          { what, rule, common, ...(isBan && { seconds, ...reason, ...replace }) },
          hashes,
          setDone,
        )
      }
    >
      {isBan && <Select label="Duration" value={seconds} options={ENTRY_DURATIONS} onChange={setSeconds} />}
      {isBan && reasonInput}
      {isBan && replaceInput}
    </ActionForm>
  );
}
