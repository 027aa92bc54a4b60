/** The helpers with which the package tests and the check of frameworks run other programs. */
import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { expect, it, onTestFinished } from "vitest";
import { ROOT, run } from "../../package/tools.ts";

it("ends the processes that a command leaves behind", async () => {
  const server = createServer().listen(0, "127.0.0.1");
  onTestFinished(() => void server.close());
  await once(server, "listening");
  const isDisconnected = once(server, "connection").then(([socket]) => once(socket.resume(), "close"));

  // The leftover process lives as long as its connection. The command exits once that is open.
  const { port } = server.address() as AddressInfo;
  const leftover = `net.connect(${port}, "127.0.0.1", () => console.log("connected")).resume()`;
  const command = `child_process.spawn(process.execPath, ["-e", ${JSON.stringify(leftover)}])
    .stdout.once("data", () => process.exit(3))`;
  expect(await run(ROOT, process.execPath, "-e", command)).toEqual({ code: 3, stdout: "", stderr: "" });

  await isDisconnected;
});

it("reports a program that does not exist", async () => {
  expect(await run(ROOT, "no-such-program")).toMatchObject({
    code: 1,
    stderr: expect.stringContaining("ENOENT"),
  });
});
