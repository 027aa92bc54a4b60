/** Runs a program in workerd, with a probe at its protected work. */
import { hash, randomUUID } from "node:crypto";
import { EventEmitter, once } from "node:events";
import { createServer, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { expect } from "vitest";
import { sendOnWire } from "../../cluster/wire.ts";
import { runWorkers, type WorkerSpec } from "../../cluster/workers.ts";
import { readRepositoryFile } from "../docs.ts";
import { createProject } from "../tools.ts";
import type { Case } from "./case.ts";
import type { Program } from "./programs.ts";
import { type Header, type RawRequest, sendRaw } from "./raw-request.ts";

export type Setup = "embedded" | "connectLimiter";

export interface Exchange {
  readonly request: RawRequest;
  readonly status: number;
  /** For each run of the work, the value of the case's `when`. It is complete after `flush`. */
  readonly runs: boolean[];
}

export interface Site {
  readonly url: string;
  send(request: RawRequest, ip: string): Promise<Exchange>;
  /** Calls a method of the limiter under the case's rule. Without a key, the method gets a request from this IP address. */
  call(
    method: string,
    key: string | undefined,
    args?: unknown[],
    ip?: string,
  ): Promise<Record<string, unknown>>;
  /** Moves the clock forward. */
  advance(ms: number): Promise<void>;
  /** Moves the clock past the end of all windows, bans and reservations. */
  restart(state: "limited" | "banned" | "fresh" | "naming"): Promise<void>;
  /** Waits until all earlier output of the Worker has arrived. */
  flush(): Promise<void>;
}

export interface Deployment {
  getSite(setup: Setup): Site;
  readonly logs: readonly string[];
  stop(): Promise<void>;
}

/** With the default deadline, a busy machine would look like an outage. */
const DEADLINE = "10s";

/** Longer than two monthly windows. */
const RESTART_MS = 63 * 24 * 3_600_000;

function instrument(
  { main, files }: Program,
  { work, when = "true", edits = {} }: Case,
): Record<string, string> {
  let edited = files[main] ?? "";
  for (const [placeholder, replacement] of Object.entries(edits)) {
    expect(edited, "the case edits text that the program does not have").toContain(placeholder);
    edited = edited.replace(placeholder, () => replacement);
  }
  const modules = Object.entries({ ...files, [main]: edited }).map(([path, source]) => {
    const code = source
      .replaceAll("createLimiter(", "probe.setUpLimiter(createLimiter, ")
      .replaceAll("connectLimiter()", "probe.setUpLimiter()");
    const probed =
      work === undefined ? code : code.replaceAll(work, () => `(probe.recordWork(${when}), ${work})`);
    return [path, `import * as probe from "probe";\n${probed}`];
  });
  return Object.fromEntries(modules);
}

const buildEntry = (
  main: string,
  { work, when = "true", handler = "sample.default", bindings = "{}" }: Case,
): string => `
  import * as probe from "probe";
  import * as sample from "./${main}";
  import { KeyOwner as DefaultOwner } from "onecount";
  ${work === undefined ? `probe.recordFetches(() => ${when});` : ""}
  export const { KeyOwner = DefaultOwner } = { ...sample };
  export const RateLimiter = probe.createEntrypoint();
  export default probe.wrapHandler(${handler}, ${bindings});`;

/** The only server that the Workers can reach. It reports the method of each request in `X-Method`. */
async function startOrigin({ status = 200, body = "{}" } = {}): Promise<Server> {
  const origin = createServer({ maxHeaderSize: 1_000_000, keepAliveTimeout: 0 }, (request, response) => {
    response.setHeader("Content-Type", "application/json").setHeader("X-Method", `${request.method}`);
    request.resume().on("end", () => response.writeHead(status).end(body));
  });
  origin.maxHeadersCount = 10_000;
  origin.on("upgrade", ({ method, headers }, socket) => {
    const accept = hash(
      "sha1",
      `${headers["sec-websocket-key"]}258EAFA5-E914-47DA-95CA-C5AB0DC85B11`,
      "base64",
    );
    const lines = [
      "Upgrade: websocket",
      "Connection: Upgrade",
      `Sec-WebSocket-Accept: ${accept}`,
      `X-Method: ${method}`,
    ];
    socket.on("error", () => socket.destroy()).resume();
    socket.end(`HTTP/1.1 101 Switching Protocols\r\n${lines.join("\r\n")}\r\n\r\n`);
  });
  await once(origin.listen(0, "127.0.0.1").unref(), "listening");
  return origin;
}

function describeWorkers(
  entry: string,
  { rules, embeddedOnly, runsClock = false }: Case,
): Record<string, WorkerSpec> {
  const entries = Object.entries(rules ?? {}).map(([name, rule]) => [name, { ...rule, deadline: DEADLINE }]);
  const clockOffset = Date.UTC(new Date().getUTCFullYear() + 1, 5, 15, 12) - (runsClock ? Date.now() : 0);
  const describe = (role: string): WorkerSpec => ({
    code: `export * from ${JSON.stringify(entry)}; export { default } from ${JSON.stringify(entry)};`,
    variables: {
      PROBE_ROLE: role,
      PROBE_CLOCK_OFFSET: clockOffset,
      PROBE_CLOCK_RUNS: runsClock,
      PROBE_DEADLINE: DEADLINE,
      KEY_SECRET: "0123456789abcdef".repeat(4),
      ...(rules && { RULES: Object.fromEntries(entries) }),
    },
    classes: role === "application" ? [] : ["KeyOwner"],
    isBound: false,
  });
  const embedded = describe("embedded");
  if (embeddedOnly) {
    return { embedded };
  }
  return {
    embedded,
    connectLimiter: { ...describe("application"), limiter: "limiter" },
    limiter: describe("limiter"),
  };
}

/**
 * Each setup has its own counters.
 * @param parent the folder in which to create the project, if it has its own packages
 */
export async function deploy(program: Program, testCase: Case, parent = ""): Promise<Deployment> {
  const { when = "true", isFullWork = "true" } = testCase;
  const probed = { ...testCase, when: `(${when}) && (probe.round.state !== "fresh" || (${isFullWork}))` };
  const project = createProject(join(parent, `bypass-${randomUUID()}`), {
    ...instrument(program, probed),
    "probe.js": readRepositoryFile("test/fixtures/bypass-probe.js"),
    "entry.js": buildEntry(program.main, probed),
  });
  const origin = await startOrigin(testCase.origin);
  const probe = new EventEmitter();
  const logs: string[] = [];
  const workers = await runWorkers(describeWorkers(join(project, "entry.js"), testCase), {
    alias: { probe: join(project, "probe.js") },
    externalAddress: `127.0.0.1:${(origin.address() as AddressInfo).port}`,
    onOutput(line) {
      const [, id, value] = /probe (?:work|echo) ([\w-]+) ?(\w*)/.exec(line) ?? [];
      if (id === undefined) {
        logs.push(line);
      } else {
        probe.emit(id, value === "true");
      }
    },
  });
  return {
    getSite(setup) {
      const names = setup === "embedded" ? [setup] : [setup, "limiter"];
      return connectSite(
        names.map((name) => Number(workers.ports.get(name))),
        probe,
        testCase,
      );
    },
    logs,
    async stop() {
      // A graceful stop would wait for open connections and timers.
      process.kill(workers.pid, "SIGKILL");
      await workers.stop();
      origin.close();
      // Each listener holds a request and its socket, which adds up to gigabytes in a long run.
      probe.removeAllListeners();
    },
  };
}

/** @param ports those of the setup's Workers, the application first */
function connectSite(ports: readonly number[], probe: EventEmitter, { rule }: Case): Site {
  const port = ports[0] as number;
  async function send(request: RawRequest, ip: string): Promise<Exchange> {
    const id = randomUUID();
    const leavesDuringWork = request.disconnects === "during-work";
    const headers: Header[] = [["CF-Connecting-IP", ip], ["X-Request-Id", id], ...request.headers];
    if (leavesDuringWork) {
      headers.push(["X-Probe-Slow", "1"]);
    }
    const { socket, status } = sendRaw(port, { ...request, headers });
    const runs: boolean[] = [];
    probe.on(id, (isLimited) => {
      runs.push(isLimited);
      if (leavesDuringWork && !socket.destroyed) {
        socket.resetAndDestroy();
      }
    });
    return { request, status: await status, runs };
  }
  async function runCommand(
    command: object,
    target = port,
    ip = "192.0.2.99",
  ): Promise<Record<string, unknown>> {
    const headers = { "CF-Connecting-IP": ip, "X-Probe-Command": JSON.stringify(command) };
    const { status, body } = await sendOnWire(`http://127.0.0.1:${target}/`, { headers });
    expect(status, JSON.stringify(command)).toBe(200);
    return JSON.parse(body.toString());
  }
  async function advance(advanceMs: number, state?: string): Promise<void> {
    await Promise.all(ports.map((target) => runCommand({ advanceMs, state }, target)));
  }
  return {
    url: `http://127.0.0.1:${port}`,
    send,
    call: (method, key, args, ip) => runCommand({ method, rule, key, args }, port, ip),
    advance,
    restart: (state) => advance(RESTART_MS, state),
    async flush() {
      const echo = randomUUID();
      await Promise.all([once(probe, echo), runCommand({ echo })]);
    },
  };
}
