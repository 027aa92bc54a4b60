/** `npm start` as a user runs it: through npm, with real signals and ports. */
import { type ChildProcess, spawn } from "node:child_process";
import { createServer, type Server } from "node:net";
import { afterEach, describe, expect, it } from "vitest";
import { isFull } from "../length.ts";
import { findFreePorts } from "../ports.ts";
import { until } from "./client.ts";

const PORT = await findFreePorts(15);

interface Exit {
  readonly code: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

const running: ChildProcess[] = [];
afterEach(() => {
  // Kills the whole process group, if npm is still running.
  for (const { pid, exitCode } of running.splice(0)) {
    if (pid !== undefined && exitCode === null) {
      process.kill(-pid, "SIGKILL");
    }
  }
});

/** Runs `npm start` with these options. `ready` waits for the ready line, and `ended` for the exit. */
function start(...options: string[]) {
  const child = spawn("npm", ["start", "--silent", "--", ...options], {
    stdio: ["ignore", "pipe", "pipe"],
    detached: true,
  });
  running.push(child);
  const text = { stdout: "", stderr: "" };
  child.stdout.on("data", (chunk) => (text.stdout += chunk));
  child.stderr.on("data", (chunk) => (text.stderr += chunk));
  const ended = new Promise<Exit>((resolve) => child.on("close", (code) => resolve({ code, ...text })));
  const ready = () => until("the ready line", async () => text.stdout.includes("ready "));
  return { child, ended, ready, text };
}

const isListening = async (port: number): Promise<boolean> =>
  fetch(`http://127.0.0.1:${port}/`).then(
    (response) => response.body?.cancel().then(() => true) ?? true,
    () => false,
  );

describe("npm start", () => {
  it.each((["SIGTERM", "SIGINT"] as const).slice(0, isFull ? 2 : 1))(
    "listens on every port, limits as the README says, and on %s exits with 0 and frees the ports",
    async (signal) => {
      const cluster = start("--port", String(PORT), "--quiet");
      await cluster.ready();
      expect(cluster.text.stdout).toBe(`ready http://127.0.0.1:${PORT}\n`);
      const ports = [0, 1, 2, 3, 4].map((offset) => PORT + offset);
      expect(await Promise.all(ports.map(isListening))).toEqual(Array(5).fill(true));
      const send = (path: string, method = "GET") =>
        fetch(`http://127.0.0.1:${PORT + 1}${path}`, {
          method,
          headers: { "CF-Connecting-IP": "203.0.113.9" },
        });
      expect(await (await send("/some/path")).json()).toEqual({ pop: "LHR", path: "/some/path" });
      const statuses: number[] = [];
      for (let sent = 0; sent < 25; sent += 1) {
        statuses.push((await send("/login", "POST")).status);
      }
      expect(statuses).toEqual([...Array(20).fill(200), ...Array(5).fill(429)]);
      cluster.child.kill(signal);
      expect((await cluster.ended).code).toBe(0);
      expect(await Promise.all(ports.map(isListening))).toEqual(Array(5).fill(false));
    },
  );

  it("reports a port that is in use in one line, and exits with 1", async () => {
    const taken = await new Promise<Server>((resolve) => {
      const server = createServer();
      server.listen(PORT + 12, "127.0.0.1", () => resolve(server));
    });
    const { code, stdout, stderr } = await start("--port", String(PORT + 10)).ended;
    taken.close();
    expect([code, stdout]).toEqual([1, ""]);
    expect(stderr.trim().split("\n")).toEqual([expect.stringContaining(String(PORT + 12))]);
  });

  it.each(
    [
      { options: ["--pops", "LHR,XXX"], named: "XXX" },
      { options: ["--port", "0"], named: "port" },
      { options: ["--distance", "-1"], named: "distance" },
      { options: ["--frobnicate"], named: "--frobnicate" },
      { options: ["--rules", "no-such-file.toml"], named: "no-such-file.toml" },
    ].slice(0, isFull ? 5 : 1),
  )("refuses $options in one clear line", async ({ options, named }) => {
    const { code, stderr } = await start(...options).ended;
    expect(code).toBe(1);
    expect(stderr.trim().split("\n")).toEqual([expect.stringContaining(named)]);
  });
});
