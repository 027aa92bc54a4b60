/** The controls of the local cluster for test traffic and fault injection. */
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { formatKey } from "../../../../shared/keys/display.ts";
import type { Notice } from "../bans/action-notice.ts";
import type { SelectedClient } from "../clients/selected-client.ts";
import type { Cluster } from "../demo/cluster.ts";
import type { SendTrafficResult } from "../demo/cluster-info.ts";
import { formatCount, getErrorMessage } from "../format.ts";
import { Card, Select } from "./common.tsx";
import { useDashboard } from "./context.ts";

const BURST = { count: 20, perSecond: 20 };
/** A flash crowd: this many clients at each POP, each with several requests, within seconds. */
const CROWD = { clients: 25, count: 200, perSecond: 40 };

export const DECISION_LABELS: Readonly<Record<string, string>> = {
  credit: "locally",
  owner: "by the owner",
  blocked: "locally, already blocked",
  degraded: "by the fallback",
  unlimited: "without a rule",
};

/** Returns the result of the last action, and a function that runs an action. */
function useOutput(): readonly [
  Notice | undefined,
  (action: () => Promise<string>, pending?: string) => void,
] {
  const [output, setOutput] = useState<Notice | undefined>(undefined);
  const run = (action: () => Promise<string>, pending = "Sending…"): void => {
    setOutput({ text: pending });
    action().then(
      (text) => setOutput({ text }),
      (error: unknown) => setOutput({ text: getErrorMessage(error), isError: true }),
    );
  };
  return [output, run];
}

const Output = ({ id, output }: { readonly id: string; readonly output: Notice }): VNode => (
  <p id={id} role="status" class={output.isError ? "danger" : "hint"}>
    {output.text}
  </p>
);

function summarizeResults(results: readonly SendTrafficResult[]): string {
  const allowed = results.reduce((sum, result) => sum + result.admitted, 0);
  const rejected = results.reduce((sum, result) => sum + result.denied, 0);
  return `${formatCount(allowed)} allowed, ${formatCount(rejected)} rejected.`;
}

/** The state of the form that sends requests. The map uses it too. */
export function useSender(cluster: Cluster) {
  const { store } = useDashboard();
  const { pops, targets } = cluster.info;
  const [fields, setFields] = useState({ ip: "203.0.113.9", target: 0, pop: pops[0]?.name ?? "" });
  const [hasSent, setHasSent] = useState(false);
  const [output, run] = useOutput();
  const target = targets[fields.target];
  const request = { ip: fields.ip.trim(), method: target?.method ?? "GET", path: target?.path ?? "/" };
  const send = (action: () => Promise<string>): void =>
    run(async () => {
      const text = await action();
      const [key, { client }] = [`ip=${request.ip}`, store.ui];
      setHasSent(true);
      if (target?.isByAddress && (client?.key !== key || client.rule !== target.rule)) {
        store.update({ client: { rule: target.rule, key, hash: null } });
      }
      return text;
    });
  return {
    cluster,
    fields,
    output,
    hasSent,
    edit: (change: Partial<typeof fields>): void => setFields((before) => ({ ...before, ...change })),
    reset: (): void => setHasSent(false),
    sendOne: (pop: string): void =>
      send(async () => {
        const { admitted, decisions } = await cluster.send({ pop, ...request });
        const [decision = "unlimited"] = Object.keys(decisions);
        return `${pop}: ${admitted > 0 ? "allowed" : "rejected"} ${DECISION_LABELS[decision] ?? decision}.`;
      }),
    sendBurst: (pop: string): void =>
      send(async () => `${pop}: ${summarizeResults([await cluster.send({ pop, ...request, ...BURST })])}`),
    sendCrowd: (): void =>
      send(async () => {
        const results = await Promise.all(
          pops.map(({ name: pop }) => cluster.send({ pop, ...request, ...CROWD })),
        );
        return `${CROWD.clients} clients at every POP: ${summarizeResults(results)}`;
      }),
  };
}

const listPopOptions = ({ info }: Cluster) =>
  info.pops.map(({ name, city }) => [name, `${name}, ${city}`] as const);

export function SendCard({ sender }: { readonly sender: ReturnType<typeof useSender> }): VNode {
  const { cluster, fields, output, edit } = sender;
  const targets = cluster.info.targets.map(
    ({ rule, method, path }, index) => [index, `${method} ${path} (${rule})`] as const,
  );
  return (
    <Card title="Send your own requests">
      <div class="card-body form">
        <div class="fields">
          <label class="field">
            IP address
            <input
              inputMode="decimal"
              spellcheck={false}
              autocomplete="off"
              value={fields.ip}
              onInput={({ currentTarget }) => edit({ ip: currentTarget.value })}
            />
          </label>
          <Select
            label="Request"
            value={fields.target}
            options={targets}
            onChange={(target) => edit({ target })}
          />
          <Select
            label="Send to"
            value={fields.pop}
            options={listPopOptions(cluster)}
            onChange={(pop) => edit({ pop })}
          />
        </div>
        <div class="actions">
          <button type="button" onClick={() => sender.sendOne(fields.pop)}>
            Send one
          </button>
          <button type="button" onClick={() => sender.sendBurst(fields.pop)}>
            Send {BURST.count}
          </button>
          <button type="button" onClick={sender.sendCrowd}>
            Send a flash crowd
          </button>
        </div>
        <Output id="sent" output={output ?? { text: "The map then follows this IP address." }} />
      </div>
    </Card>
  );
}

const LINK_ENDS = [
  ["owner", "All owners"],
  ["hub", "Its regional hub"],
] as const;

export function FaultsCard({
  cluster,
  client,
}: {
  readonly cluster: Cluster;
  readonly client: SelectedClient | undefined;
}): VNode {
  const [pop, setPop] = useState(cluster.info.pops[0]?.name ?? "");
  const [end, setEnd] = useState<"owner" | "hub">("owner");
  const [cuts] = useState(() => new Set<string>());
  const [output, run] = useOutput();
  const cut = async (): Promise<string> => {
    await cluster.fault({ cut: [pop, end] });
    cuts.add(`${pop} from ${end === "owner" ? "the owners" : "its hub"}`);
    return `Disconnected ${[...cuts].join(", ")}.`;
  };
  const restart = async (): Promise<string> => {
    if (client === undefined) {
      throw new Error("Run the demo or send some requests first, so that a client has an owner.");
    }
    await cluster.fault({ kill: "owner", rule: client.rule, key: client.key });
    return `Restarted the owner of ${formatKey(client.key)}. It continues from its stored counter.`;
  };
  const restore = async (): Promise<string> => {
    await cluster.fault({ heal: true });
    cuts.clear();
    return "All links are restored.";
  };
  return (
    <Card title="Inject faults">
      <div class="card-body form">
        <div class="fields">
          <Select label="Disconnect POP" value={pop} options={listPopOptions(cluster)} onChange={setPop} />
          <Select label="From" value={end} options={LINK_ENDS} onChange={setEnd} />
        </div>
        <div class="actions">
          <button type="button" onClick={() => run(cut)}>
            Disconnect
          </button>
          <button type="button" onClick={() => run(restore)}>
            Restore all links
          </button>
          <button type="button" onClick={() => run(restart)}>
            Restart the owner
          </button>
        </div>
        <Output
          id="faults"
          output={output ?? { text: "Send requests afterwards to see how the limiter copes." }}
        />
      </div>
    </Card>
  );
}
