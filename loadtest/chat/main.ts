/** `npm run chat`: runs the chat example on a local cluster until it is stopped. */
import { fail, parseOptions, runCli } from "../../cli/terminal/run.ts";
import { ClusterError } from "../cluster/error.ts";
import { PORT_MAX } from "../cluster/ports.ts";
import { type Chat, startChat } from "./chat.ts";

const DEFAULT_PORT = 8787;
const HELP = `npm run chat -- [--port PORT]

Starts examples/chat at four POPs with realistic latencies. Ctrl-C stops it and deletes its data.

  --port PORT  the port of the first POP. The others use the following ports (default: ${DEFAULT_PORT})
`;

void runCli(async () => {
  const { port = String(DEFAULT_PORT) } = parseOptions({ port: { type: "string" } }, HELP).values;
  if (!/^[1-9]\d*$/.test(port) || Number(port) > PORT_MAX) {
    fail(`--port: expected a whole number from 1 to ${PORT_MAX}, got ${JSON.stringify(port)}`);
  }
  const stopped = new AbortController();
  const { signal } = stopped;
  for (const name of ["SIGINT", "SIGTERM"] as const) {
    process.on(name, () => stopped.abort());
  }
  const chat = await start(Number(port), signal);
  if (chat === undefined) {
    return 0;
  }
  console.log("Open two of these URLs, and use a different name in each:\n");
  for (const { city, url } of chat.pops) {
    console.log(`  ${url}  ${city.name}`);
  }
  const interrupted = new Promise<void>((resolve) => signal.addEventListener("abort", () => resolve()));
  if (!signal.aborted) {
    await Promise.race([interrupted, chat.ended]);
  }
  await chat.stop();
  if (!signal.aborted) {
    fail(`workerd exited: ${await chat.ended}`);
  }
  // Open client connections must not keep the process alive.
  process.exit(0);
});

/** Returns `undefined` if the startup was interrupted. */
async function start(port: number, signal: AbortSignal): Promise<Chat | undefined> {
  try {
    return await startChat({ port, signal, onOutput: (line) => console.error(line) });
  } catch (error) {
    if (signal.aborted) {
      return undefined;
    }
    if (error instanceof ClusterError) {
      return fail(error.message);
    }
    throw error;
  }
}
