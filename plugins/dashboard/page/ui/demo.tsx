/** The demo of the local cluster: its steps, the map, and the decision for each request. */
import type { ComponentChildren, VNode } from "preact";
import { useState } from "preact/hooks";
import { formatKey } from "../../../../shared/keys/display.ts";
import { fetchRoute } from "../admin.ts";
import type { SelectedClient } from "../clients/selected-client.ts";
import type { Cluster } from "../demo/cluster.ts";
import type { DemoRule } from "../demo/cluster-info.ts";
import { Demo, type DemoRequest, getLocalCounts } from "../demo/demo.ts";
import { pluralize } from "../format.ts";
import { formatQuota } from "../phrases.ts";
import { fetchUsage } from "../traffic/usage-report.ts";
import { Card, type Column, Empty, ErrorText, Icon, Pill, Table } from "./common.tsx";
import { useDashboard, useTask } from "./context.ts";
import { buildForwardArcs, type PopBadge, TrafficMap, WorldMap } from "./map.tsx";
import { DECISION_LABELS, FaultsCard, SendCard, useSender } from "./sandbox.tsx";

const REQUEST_PAUSE_MS = 450;
const DAY_MS = 86_400_000;

const formatOrdinal = (number: number): string =>
  ["first", "second", "third", "fourth"][number - 1] ?? `${number}th`;

export function DemoView(): VNode {
  const { cluster } = useDashboard().store;
  return cluster === undefined ? (
    <Empty title="The demo needs the local cluster">Run npm start.</Empty>
  ) : (
    <ClusterDemo cluster={cluster} />
  );
}

function ClusterDemo({ cluster }: { readonly cluster: Cluster }): VNode {
  const { store } = useDashboard();
  const { demo: rule } = cluster.info;
  const [demo, setDemo] = useState<Demo | undefined>(undefined);
  const sender = useSender(cluster);
  const { client } = store.ui;

  // The map shows the demo's client, until the user selects another one.
  const isDemoShown =
    demo !== undefined && (client === undefined || client.key === `ip=${demo.ip}`) && !sender.hasSent;
  const shown =
    isDemoShown && typeof rule !== "string" ? { rule: rule.rule, key: `ip=${demo.ip}`, hash: null } : client;

  return (
    <>
      {typeof rule === "string" ? (
        <div class="card">
          <Empty title="The demo cannot run in this cluster">{rule}</Empty>
        </div>
      ) : (
        <Steps
          {...{ cluster, rule, demo }}
          onStart={(started) => {
            sender.reset();
            store.update({ client: undefined, panel: undefined });
            setDemo(started);
          }}
        />
      )}
      <div class="columns demo-columns">
        <MapCard client={shown}>
          {isDemoShown ? (
            <DemoMap cluster={cluster} demo={demo} />
          ) : (
            <TrafficMap followsClient onPop={sender.sendOne} />
          )}
        </MapCard>
        <DecisionsCard demo={demo} />
      </div>
      <div class="columns">
        <SendCard sender={sender} />
        <FaultsCard cluster={cluster} client={shown} />
      </div>
    </>
  );
}

const MAP_LEGEND = [
  ["", "Counts locally"],
  ["forwards owns", "Next to the owner"],
  ["forwards", "Forwards to the owner"],
  ["blocks", "Rejects locally"],
] as const;

interface MapCardProps {
  /** The client whose requests the map shows. */
  readonly client: SelectedClient | undefined;
  readonly children: ComponentChildren;
}

function MapCard({ client, children }: MapCardProps): VNode {
  const { store } = useDashboard();

  return (
    <Card
      id="demo-map"
      title="Allowed at each POP"
      hint={
        client
          ? `Requests of ${formatKey(client.key)}`
          : "Requests per second. Select a POP to send it one request."
      }
      actions={
        client && (
          <button type="button" onClick={() => store.openClient(client)}>
            Inspect client
          </button>
        )
      }
    >
      {children}
      <ul class="legend map-legend" aria-label="Legend">
        {MAP_LEGEND.map(([kind, label]) => (
          <li key={label} class={kind}>
            <span class="shape" />
            {label}
          </li>
        ))}
      </ul>
    </Card>
  );
}

function DemoMap({ cluster, demo }: { readonly cluster: Cluster; readonly demo: Demo }): VNode {
  const badges = cluster.info.pops.map(({ name: pop }): PopBadge => {
    const allowed = demo.requests.filter((request) => request.pop === pop && request.isAllowed).length;
    const { owner, claimedAt = [], blockedAt = [] } = demo.clientState ?? {};
    return {
      pop,
      weight: allowed,
      count: String(allowed),
      label: `${pluralize(allowed, "request")} allowed`,
      isOwner: owner === pop,
      isForwarding: claimedAt.includes(pop),
      isBlocking: blockedAt.includes(pop),
    };
  });

  return <WorldMap badges={badges} arcs={buildForwardArcs(badges)} />;
}

const DecisionsCard = ({ demo }: { readonly demo: Demo | undefined }): VNode => (
  <Card title="Decisions" hint="As reported in the cluster’s responses">
    {demo?.requests.length ? (
      <Table
        id="demo-requests"
        label="Requests of the demo"
        columns={REQUEST_COLUMNS}
        rows={demo.requests.map((request, index) => ({ ...request, number: index + 1 }))}
        getKey={({ number }) => String(number)}
      />
    ) : (
      <Empty title="No requests yet">Start the demo to see how each request is decided.</Empty>
    )}
  </Card>
);

const REQUEST_COLUMNS: readonly Column<DemoRequest & { readonly number: number }>[] = [
  { name: "No.", class: "number", render: ({ number }) => number },
  { name: "POP", render: ({ pop }) => pop },
  {
    name: "Result",
    render: ({ isAllowed }) => (
      <Pill tone={isAllowed ? "good" : "danger"}>{isAllowed ? "Allowed" : "Rejected"}</Pill>
    ),
  },
  {
    name: "Decided",
    class: "grow",
    render: ({ decision }) => (
      <span class={decision === "owner" ? "accent" : undefined}>{DECISION_LABELS[decision] ?? decision}</span>
    ),
  },
];

const COLLECTOR_STEP = [
  "Two collectors check each other",
  "Another rule records usage in the collectors A and B. B is stopped, and each POP gets a request, which it reports within 10 seconds. B then restarts, and fetches the missing usage from A.",
] as const;

function describeSteps(
  cluster: Cluster,
  rule: DemoRule,
): readonly (readonly [title: string, text: string])[] {
  const [first, second] = cluster.info.pops.map(({ name }) => name);
  const [atFirst, atSecond] = getLocalCounts(rule);

  return [
    [
      "POPs count locally",
      `The client sends ${pluralize(atFirst, "request")} to ${first} and ${atSecond} to ${second}. Both POPs stay below the threshold of ${rule.threshold}, so no request waits.`,
    ],
    [
      `The ${formatOrdinal(rule.threshold)} request claims the client`,
      `${first} reaches the threshold. A Durable Object near ${first} becomes the owner of the client’s counter, and tells every POP.`,
    ],
    [
      "All POPs forward, then block together",
      `The owner now approves every request, directly or in advance through a lease. After ${rule.limit} in total, the owner tells all POPs to reject the client.`,
    ],
    ...(cluster.info.usage ? [COLLECTOR_STEP] : []),
  ];
}

interface StepsProps {
  readonly cluster: Cluster;
  readonly rule: DemoRule;
  readonly demo: Demo | undefined;
  onStart(demo: Demo): void;
}

function Steps({ cluster, rule, demo, onStart }: StepsProps): VNode {
  const { store } = useDashboard();
  const task = useTask();
  const steps = describeSteps(cluster, rule);
  const done = demo?.results.length ?? 0;
  const isOver = done === steps.length || task.error !== undefined;

  const usageRule = cluster.info.usage;
  const usage = usageRule && {
    rule: usageRule,
    fetchReport(): Promise<unknown> {
      const from = Date.now() - (Date.now() % DAY_MS);
      const query = { rule: usageRule.rule, from, to: from + DAY_MS };
      return fetchUsage((route) => fetchRoute(store.requireAccess(), route), query);
    },
  };

  const run = (): void =>
    task.run(() => {
      if (demo !== undefined && !isOver) {
        return demo.runStep();
      }
      const pauseMs = matchMedia("(prefers-reduced-motion: reduce)").matches ? 0 : REQUEST_PAUSE_MS;
      const started = new Demo({ cluster, rule, usage, pauseMs, onChange: () => store.renderNow() });
      onStart(started);
      return started.runStep();
    });

  const quota = formatQuota({ ...rule, algorithm: "sliding-window" });
  const nextLabel = isOver ? "Start again" : `Run step ${done + 1}`;
  const label = demo === undefined ? "Start the demo" : nextLabel;

  return (
    <Card
      id="demo"
      title="One limit across all locations"
      hint={`This cluster simulates ${cluster.info.pops.length} Cloudflare locations (POPs). The limit is ${quota} for each IP address, across all POPs together.`}
      actions={
        <button type="button" class="primary" aria-disabled={task.isRunning} onClick={run}>
          {task.isRunning ? "Sending…" : label}
        </button>
      }
    >
      <ol class="steps">
        {steps.map(([title, text], index) => (
          <li
            key={title}
            class={index < done ? "is-done" : undefined}
            aria-current={index === done && !isOver ? "step" : undefined}
          >
            <h3>
              <span class="step-number">{index < done ? <Icon name="check" /> : index + 1}</span>
              {title}
            </h3>
            <p class="hint">{text}</p>
            <p class="result" role="status">
              {demo?.results[index]}
            </p>
          </li>
        ))}
      </ol>
      <ErrorText text={task.error} />
    </Card>
  );
}
