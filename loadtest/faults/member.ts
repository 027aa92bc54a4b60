/**
 * One member of a cluster in workerd's experimental cluster mode: a process that can be restarted, and the
 * links that connect it to the others.
 *
 *     clients ──────────────▶ process ──▶ bucket link ──▶ S3 server
 *     other members ──▶ peer link ──┘
 */
import { mkdir, writeFile } from "node:fs/promises";
import { join, relative } from "node:path";
import { setTimeout } from "node:timers/promises";
import type { Scope } from "../bench/scope.ts";
import { ClusterError } from "../cluster/error.ts";
import { chooseFree, HOST } from "../cluster/ports.ts";
import { startWorkerd, type WorkerdProcess } from "../cluster/workerd-process.ts";
import { BUCKET_NAME } from "./bucket.ts";
import { type Link, startLink } from "./link.ts";

/** The secrets of a cluster that exists only on 127.0.0.1. */
export const SECRET = "5f3a9c1e7b2d4f6a8c0e1b3d5f7a9c2e4b6d8f0a1c3e5b7d9f2a4c6e8b0d1f3a";
export const ADMIN_TOKEN = "c4e6a8b0d2f41357a9c1e3b5d7f90246";

export const COMPATIBILITY_DATE = "2026-11-01";

const READY_TIMEOUT_MS = 90_000;

export interface Program {
  /** The path of the bundled Worker. */
  readonly file: string;
  /** The Durable Object class that it exports. */
  readonly className: string;
}

export interface MemberOptions {
  readonly name: string;
  readonly program: Program;
  readonly bucketPort: number;
  /** Members with the same prefix in the bucket form one cluster. */
  readonly prefix: string;
  /** Divides workerd's 20 s until the takeover of a lost member's objects. */
  readonly timeDivisor: number;
  /** Without links, the member connects directly, which a benchmark needs. */
  readonly hasLinks: boolean;
  readonly onOutput: (isolate: string, line: string) => void;
  /** Called when the process has exited, for whatever reason. */
  readonly onExit: (isolate: string, reason: string) => void;
}

function formatConfig({ file, className }: Program, folder: string, timeDivisor: number): string {
  return `using Workerd = import "/workerd/workerd.capnp";
const config :Workerd.Config = (
  services = [
    (name = "main", worker = (
      modules = [(name = "index.js", esModule = embed ${JSON.stringify(relative(folder, file))})],
      compatibilityDate = "${COMPATIBILITY_DATE}",
      durableObjectNamespaces = [(className = "${className}", uniqueKey = "main-${className}", enableSql = true)],
      durableObjectStorage = (localDisk = "do-storage"),
      bindings = [
        (name = "KEY_SECRET", text = "${SECRET}"),
        (name = "ADMIN_TOKEN", text = "${ADMIN_TOKEN}"),
        (name = "DEBUG_HEADERS", text = "true"),
      ],
    )),
    (name = "do-storage", disk = (path = ${JSON.stringify(join(folder, "storage"))}, writable = true)),
    (name = "internet", network = (allow = [])),
  ],
  sockets = [(name = "http", http = (), service = "main")],
  cluster = (unsafeTimeDivisor = ${timeDivisor}),
);
`;
}

export class Member {
  readonly url: string;
  readonly peerLink: Link | undefined;
  readonly bucketLink: Link | undefined;
  /** The next start runs this program. */
  program: Program;
  readonly #options: MemberOptions;
  readonly #folder: string;
  readonly #ports: { readonly http: number; readonly peer: number };
  #starts = 0;
  #process: WorkerdProcess | undefined;
  #starting: Promise<void> | undefined;
  #isTerminating = false;
  #isStopped = false;

  private constructor(
    options: MemberOptions,
    folder: string,
    ports: readonly number[],
    links: readonly Link[],
  ) {
    this.#options = options;
    this.#folder = folder;
    this.#ports = { http: ports[0] as number, peer: ports[1] as number };
    [this.peerLink, this.bucketLink] = links;
    this.program = options.program;
    this.url = `http://${HOST}:${this.#ports.http}`;
  }

  /** Resolves once the member serves requests. It is stopped when the scope ends. */
  static async create(scope: Scope, options: MemberOptions): Promise<Member> {
    const folder = await scope.folder();
    await mkdir(join(folder, "storage"));
    const ports = await chooseFree(2);
    const links = options.hasLinks
      ? [
          scope.keep(await startLink(ports[1] as number, false)),
          scope.keep(await startLink(options.bucketPort, true)),
        ]
      : [];
    const member = scope.keep(new Member(options, folder, ports, links));
    await member.ensureRunning();
    return member;
  }

  get name(): string {
    return this.#options.name;
  }

  /** Names the current process, such as `a2` for the second process of member `a`. It has one isolate. */
  get isolate(): string {
    return `${this.name}${this.#starts}`;
  }

  /** Whether a load balancer that watches the process would send it requests. */
  get isRunning(): boolean {
    return this.#process !== undefined && this.#starting === undefined && !this.#isTerminating;
  }

  signal(name: "SIGSTOP" | "SIGCONT"): void {
    if (this.#process !== undefined) {
      sendSignal(this.#process.pid, name);
    }
  }

  /** Resolves when the process has exited. After SIGTERM, it first hands its objects to the other members. */
  async terminate(name: "SIGKILL" | "SIGTERM"): Promise<void> {
    const running = this.#process;
    if (running === undefined) {
      return;
    }
    this.#isTerminating = true;
    sendSignal(running.pid, name);
    await running.ended;
    this.#isTerminating = false;
  }

  /** Starts the process unless it runs, and resolves once it has joined the cluster. */
  async ensureRunning(): Promise<void> {
    if (this.#process === undefined) {
      this.#starting ??= this.#start().finally(() => (this.#starting = undefined));
    }
    await this.#starting;
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#starting?.catch(() => undefined);
    await this.terminate("SIGKILL");
  }

  /** workerd exits if it cannot renew its lease in time, also while it starts. It expects a supervisor to try again. */
  async #start(): Promise<void> {
    const deadline = performance.now() + READY_TIMEOUT_MS;
    let failure: unknown;
    for (; !this.#isStopped; await setTimeout(100)) {
      if (performance.now() > deadline) {
        throw new ClusterError(`member ${this.name} does not become ready: ${failure}`);
      }
      try {
        this.#process ??= await this.#spawn();
        const response = await fetch(`http://${HOST}:${this.#ports.peer}/ready`, {
          signal: AbortSignal.timeout(5_000),
        });
        failure = await response.text();
        if (response.ok) {
          return;
        }
      } catch (error) {
        failure = error;
      }
    }
  }

  async #spawn(): Promise<WorkerdProcess> {
    const { bucketPort, prefix, timeDivisor, onOutput, onExit } = this.#options;
    const { http, peer } = this.#ports;
    const configFile = join(this.#folder, "config.capnp");
    await writeFile(configFile, formatConfig(this.program, this.#folder, timeDivisor));
    this.#starts += 1;
    const { isolate } = this;
    const running = await startWorkerd({
      configFile,
      folder: this.#folder,
      sockets: ["http"],
      args: [
        "--experimental",
        `--socket-addr=http=${HOST}:${http}`,
        `--cluster-addr=${HOST}:${peer}`,
        `--cluster-advertise=${HOST}:${this.peerLink?.port ?? peer}`,
      ],
      // With credentials of its own and nothing else in its environment, workerd looks for no others.
      env: {
        WORKERD_CLUSTER_KEY: SECRET,
        WORKERD_CLUSTER_BUCKET: `s3://${BUCKET_NAME}/${prefix}`,
        AWS_ENDPOINT_URL: `http://${HOST}:${this.bucketLink?.port ?? bucketPort}`,
        AWS_REGION: "local",
        AWS_ACCESS_KEY_ID: "local",
        AWS_SECRET_ACCESS_KEY: "local",
      },
      onOutput: (line) => onOutput(isolate, line),
    });
    void running.ended.then((reason) => {
      this.#process = undefined;
      if (!this.#isStopped) {
        onExit(isolate, reason);
      }
      return running.stop();
    });
    return running;
  }
}

/** The process may have exited a moment ago. */
function sendSignal(pid: number, name: NodeJS.Signals): void {
  try {
    process.kill(pid, name);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "ESRCH") {
      throw error;
    }
  }
}
