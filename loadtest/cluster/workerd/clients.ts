/** Sends the requests of `POST /api/send`, and summarizes their results. */
import type { SendTrafficResult } from "../../../plugins/dashboard/page/demo/cluster-info.ts";
import { getClientAddress, type SendRequest } from "../send.ts";
import { type CoreEnv, getPopFetcher } from "./env.ts";
import { pops } from "./placement.ts";

interface Outcome {
  readonly admitted: boolean;
  /** From the header `x-onecount`. */
  readonly decision: string;
}

/** Sends all requests, and waits for their responses. */
export async function sendAll(env: CoreEnv, send: SendRequest): Promise<SendTrafficResult> {
  const outcomes: Promise<Outcome>[] = [];
  const startedAt = Date.now();
  for (let index = 0; index < send.count; index += 1) {
    if (send.perSecond === undefined) {
      await outcomes.at(-1);
    } else {
      const due = startedAt + (1_000 * index) / send.perSecond;
      if (due > Date.now()) {
        await scheduler.wait(due - Date.now());
      }
    }
    outcomes.push(sendOne(env, send, getClientAddress(send.ip, index % send.clients)));
  }
  const all = await Promise.all(outcomes);
  const admitted = all.filter((outcome) => outcome.admitted).length;
  const decisions: Record<string, number> = {};
  for (const { decision } of all) {
    decisions[decision] = (decisions[decision] ?? 0) + 1;
  }
  return { sent: all.length, admitted, denied: all.length - admitted, decisions };
}

async function sendOne(env: CoreEnv, { pop, path, method }: SendRequest, ip: string): Promise<Outcome> {
  const url = pops.find(({ name }) => name === pop)?.url ?? "";
  const response = await getPopFetcher(env, pop).fetch(`${url}${path}`, {
    method,
    headers: { "cf-connecting-ip": ip },
    redirect: "manual",
  });
  // Reads the body as a real client does. Discarding a response may cancel its background work.
  await response.arrayBuffer();
  const { headers } = response;
  return {
    admitted: response.ok,
    decision: /decision=(\w+)/.exec(headers.get("x-onecount") ?? "")?.[1] ?? "unlimited",
  };
}
