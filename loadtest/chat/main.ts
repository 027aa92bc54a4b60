/** `npm run chat`: the chat of the examples on a local cluster, until it is told to stop. */
import { fail, parseOptions, runCli } from "../../cli/terminal/run.ts";
import { ClusterError } from "../cluster/error.ts";
import { PORT_MAX } from "../cluster/ports.ts";
import { type Chat, startChat } from "./chat.ts";

const DEFAULT_PORT = 8787;
const HELP = `npm run chat -- [--port PORT]

Starts the chat of examples/chat at four POPs, which are as far apart as their cities. Ctrl-C ends it, and forgets all.

  --port PORT  port of the first POP; the others have the next ones (default: ${DEFAULT_PORT})
`;

void runCli(async () => {
  const { port = String(DEFAULT_PORT) } = parseOptions({ port: { type: "string" } }, HELP).values;
  if (!/^[1-9]\d*$/.test(port) || Number(port) > PORT_MAX)
    fail(`--port is ${JSON.stringify(port)}; allowed: a whole number from 1 to ${PORT_MAX}`);
  const stopped = new AbortController();
  const { signal } = stopped;
  for (const name of ["SIGINT", "SIGTERM"] as const) process.on(name, () => stopped.abort());
  const chat = await start(Number(port), signal);
  if (chat === undefined) return 0;
  console.log("Open two of them, and be somebody else in each:\n");
  for (const { city, url } of chat.pops) console.log(`  ${url}  ${city.name}`);
  const toldToStop = new Promise<void>((resolve) => signal.addEventListener("abort", () => resolve()));
  if (!signal.aborted) await Promise.race([toldToStop, chat.ended]);
  await chat.stop();
  if (!signal.aborted) fail(`workerd has died: ${await chat.ended}`);
  // Connections that a client holds to nothing must not keep the process.
  process.exit(0);
});

/** The chat; `undefined` when it was told to stop before it was there. */
async function start(port: number, signal: AbortSignal): Promise<Chat | undefined> {
  try {
    return await startChat({ port, signal, onOutput: (line) => console.error(line) });
  } catch (error) {
    if (signal.aborted) return undefined;
    if (error instanceof ClusterError) return fail(error.message);
    throw error;
  }
}
