/**
 * A fake provider that accepts 60 calls per minute, rejects all others, and prints its totals.
 *
 *     node provider.js COMMAND    starts the provider, and runs the command with the provider's URL as a variable
 */
import { spawn } from "node:child_process";
import { createServer } from "node:http";

const LIMIT = 60;
const WINDOW_MS = Number(process.env.PROVIDER_WINDOW_MS ?? 60_000);

/** The arrival times of the calls in the current window. @type {number[]} */
let arrivals = [];
let [accepted, rejected] = [0, 0];

// By default, Node closes a connection after five idle seconds, sometimes just as the next call is sent on it.
const server = createServer({ keepAliveTimeout: 0 }, (_request, response) => {
  const now = performance.now();
  arrivals = arrivals.filter((at) => now - at < WINDOW_MS);
  const isAccepted = arrivals.length < LIMIT;
  if (isAccepted) {
    arrivals.push(now);
    accepted += 1;
  } else rejected += 1;
  console.log(
    `provider: ${accepted} calls accepted, ${rejected} rejected, ${arrivals.length} in this window`,
  );
  // Simulate a real provider's latency.
  setTimeout(() => response.writeHead(isAccepted ? 200 : 429).end(), 100 * Math.random());
});
server.listen(Number(process.env.PROVIDER_PORT ?? 0), "127.0.0.1", () => {
  const url = `http://127.0.0.1:${server.address().port}`;
  const command = [...process.argv.slice(2), "--var", `PROVIDER_URL:${url}`].join(" ");
  spawn(command, { shell: true, stdio: "inherit" }).on("exit", (code) => process.exit(code ?? 1));
});
