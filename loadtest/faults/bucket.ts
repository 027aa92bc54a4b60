/** Runs SeaweedFS, an S3 server with conditional writes, on 127.0.0.1. workerd's cluster mode keeps its state there. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import type { Scope } from "../bench/scope.ts";
import { ClusterError } from "../cluster/error.ts";
import { chooseFree, HOST } from "../cluster/ports.ts";
import { startGuard } from "../cluster/workerd-process.ts";
import { findProgram } from "../tools/programs.ts";

export const BUCKET_NAME = "onecount";

const START_TIMEOUT_MS = 120_000;
const PORT_OPTIONS = ["master", "volume", "filer", "s3"].flatMap((part) => [
  `${part}.port`,
  `${part}.port.grpc`,
]);

export const NO_SEAWEED =
  "this needs SeaweedFS as its S3 server, and `weed` is not on the PATH. conda-forge has it as `seaweedfs`";

export const findSeaweed = (): string | undefined => findProgram("weed", process.env);

/** Starts the server with an empty bucket, and returns its port. It accepts any credentials. */
export async function startBucket(scope: Scope): Promise<number> {
  const program = findSeaweed();
  if (program === undefined) {
    throw new ClusterError(NO_SEAWEED);
  }
  const folder = await scope.folder();
  const ports = await chooseFree(PORT_OPTIONS.length);
  const args = [
    ...["server", "-s3", `-dir=${folder}`, `-ip=${HOST}`, `-ip.bind=${HOST}`, "-master.telemetry=false"],
    ...PORT_OPTIONS.map((option, index) => `-${option}=${ports[index]}`),
    ...["-s3.port.iceberg=0", "-s3.iam=false", "-master.volumeSizeLimitMB=1024", "-volume.max=32"],
    ...["filer", "s3"].map((part) => `-${part}.localSocket=${join(folder, `${part}.sock`)}`),
  ];
  const server = spawn(program, args, {
    cwd: folder,

    // Rare garbage collection leaves more of a small machine to the processes under test.
    env: { TMPDIR: folder, GOGC: "800", GOMEMLIMIT: "1GiB" },
    stdio: "ignore",
    detached: true,
  });
  await once(server, "spawn");
  const exited = once(server, "exit");
  const guard = startGuard(server.pid as number, folder);
  scope.keep({
    async stop() {
      server.kill("SIGKILL");
      await exited;
      await guard.dismiss();
    },
  });

  const port = ports[PORT_OPTIONS.indexOf("s3.port")] as number;
  const signal = AbortSignal.any([scope.signal, AbortSignal.timeout(START_TIMEOUT_MS)]);
  const put = async (path: string, body?: string): Promise<boolean> => {
    const response = await fetch(`http://${HOST}:${port}/${path}`, {
      method: "PUT",
      body: body ?? null,
      signal,
    }).catch(() => undefined);
    await response?.arrayBuffer();
    return response?.ok === true;
  };
  // The first object makes the server create its volumes, which is too slow for workerd's first lease.
  for (; ; await setTimeout(250)) {
    if (signal.aborted || server.exitCode !== null) {
      throw new ClusterError("SeaweedFS does not start");
    }
    await put(BUCKET_NAME);
    if (await put(`${BUCKET_NAME}/ready`, "ready")) {
      return port;
    }
  }
}
