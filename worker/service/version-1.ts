/** Serves an application of Onecount 0.7.0. It sends `Headers` objects, and a callback that runs its functions. */
import { sleep } from "../../platform/timer.ts";
import { toHeaders } from "./encode.ts";
import {
  DISPOSE,
  dispose,
  type Entry,
  type FirstReply,
  type MethodResult,
  type MiddlewareVerdict,
  type Send,
  type Task,
  type TaskResult,
} from "./protocol.ts";
import { FIRST_HOLD_MS } from "./session.ts";

type Invoke = ((index: number, argument?: unknown) => Promise<TaskResult>) & { dup?(): Invoke };
type AnyReply = FirstReply<MiddlewareVerdict | MethodResult>;
type UntypedSend = (step: string, ...args: unknown[]) => Promise<AnyReply | undefined>;

/** The index that runs no function, but waits for the request's body. */
const AWAIT_BODY = -1;

/** Takes one step of version 1. */
export async function exchangeVersion1(send: Send, step: string, input: unknown): Promise<object> {
  const { invoke } = input as { readonly invoke?: Invoke };
  // The runtime disposes of a call's arguments when the call returns, which may be before the decision.
  const kept = invoke?.dup?.() ?? invoke;
  const first = (await (send as UntypedSend)(
    step,
    step === "enter" ? convertEntry(input as Entry) : convertArguments(input),
  )) as AnyReply;
  const { next } = first;
  if (next === undefined) {
    dispose(kept);
    return convertReply(first);
  }
  const runTasks = async (reply: AnyReply): Promise<AnyReply> => {
    if (reply.kind !== "pending" || reply.tasks.length === 0) {
      return reply;
    }
    for (const [id, task] of reply.tasks) {
      void runTask(task, kept as Invoke)
        .catch((error) => ({ error: String(error) }))
        .then((result) => next("resolve", id, result));
    }
    return runTasks(await next("poll", FIRST_HOLD_MS));
  };
  const nextVersion1 = async (name: string, ...args: unknown[]): Promise<unknown> => {
    if (name === "enter") {
      return exchangeVersion1(next, name, args[0]);
    }
    if (name === "finish") {
      return next(name, args[0] ? convertHead(args[0] as never) : undefined);
    }
    const reply = await (next as UntypedSend)(name, ...args);
    return reply && convertReply(await runTasks(reply));
  };
  const close = (): void => {
    dispose(kept);
    dispose(next);
  };
  return { ...convertReply(await runTasks(first)), next: Object.assign(nextVersion1, { [DISPOSE]: close }) };
}

async function runTask(task: Task, invoke: Invoke): Promise<TaskResult> {
  switch (task.kind) {
    case "function":
      return invoke(task.index, task.rule);
    case "onDenied": {
      const result = await invoke(task.index, task.result);
      return result.response ? { response: convertHead(result.response) } : result;
    }
    case "body":
      return invoke(AWAIT_BODY);
    case "timer":
      return sleep(task.ms).then(() => ({}));
  }
}

const convertHead = <Head extends { readonly headers: Iterable<unknown> }>(head: Head): Head => ({
  ...head,
  headers: [...head.headers],
});

const convertEntry = (entry: Entry): Entry => ({ ...entry, head: convertHead(entry.head) });

/** A request is an object with `Headers`. The client has limited the depth. */
function convertArguments(value: unknown): unknown {
  if (Object(value) !== value || value instanceof Date) {
    return value;
  }
  if (Array.isArray(value)) {
    return value.map(convertArguments);
  }
  if (Object(value).headers instanceof Headers) {
    return new Map([["request", convertHead(Object(value))]]);
  }
  return Object.fromEntries(
    Object.entries(value as object).map(([name, item]) => [name, convertArguments(item)]),
  );
}

function convertReply(reply: AnyReply): object {
  if (reply.kind === "misconfigured") {
    throw new Error(reply.problem);
  }
  if (reply.kind === "pending") {
    return { isPending: true };
  }
  if (reply.kind === "allowed" && reply.taggedHeaders) {
    return { ...reply, taggedHeaders: toHeaders(reply.taggedHeaders) };
  }
  return reply;
}
