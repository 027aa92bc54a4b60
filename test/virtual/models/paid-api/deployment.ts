/** Runs examples/paid-api at four POPs, and in one more isolate for its back end. Its database is SQLite in memory. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { DatabaseSync, type SQLInputValue } from "node:sqlite";
import type { Plugin } from "esbuild";
import { ROOT } from "../../../../scripts/entries.ts";
import { type DefaultWorker, deploy, type Scope } from "../../support/deployment.ts";

export const SECRETS = { BACKEND_TOKEN: "of-the-backend", WEBHOOK_SECRET: "of webhooks" };

export const POPS = ["LHR", "CDG", "ORD", "NRT"] as const;
type IsolateName = (typeof POPS)[number] | "home";

/** Replaces a text in a file of the repository while the Worker is built. */
export type Edit = readonly [file: string, from: string, to: string];

const applyEdits = (edits: readonly Edit[]): Plugin => ({
  name: JSON.stringify(edits),
  setup: ({ onLoad }) =>
    onLoad({ filter: /paid-api.*\.ts$/ }, ({ path }) => {
      let contents = readFileSync(path, "utf8");
      for (const [file, from, to] of edits.filter(([file]) => join(ROOT, file) === path)) {
        if (!contents.includes(from)) {
          throw new Error(`${file} does not contain ${from}`);
        }
        contents = contents.replace(from, to);
      }
      return { contents, loader: "ts" };
    }),
});

const program = `
  import app from "./examples/paid-api/src/index.ts";
  export { KeyOwner } from "./examples/paid-api/src/index.ts";
  export { limiter } from "./examples/paid-api/src/limiter.ts";
  export const { fetch } = app;`;

/** Has the methods of D1 that the example uses. */
function createDatabase(): object {
  const database = new DatabaseSync(":memory:");
  for (const name of ["0001_accounts.sql", "0002_reversals.sql"]) {
    database.exec(readFileSync(join(ROOT, "examples/paid-api/migrations", name), "utf8"));
  }
  const prepare = (sql: string, values: SQLInputValue[] = []): object => {
    const all = async () => ({ results: database.prepare(sql).all(...values) });
    return {
      bind: (...bound: SQLInputValue[]) => prepare(sql, bound),
      all,
      run: all,
      first: async () => (await all()).results[0] ?? null,
    };
  };
  return {
    prepare,
    batch: (statements: { run(): unknown }[]) => Promise.all(statements.map(({ run }) => run())),
  };
}

export async function startDeployment(start: number, seed: number) {
  const worker = ({ load }: Scope) => load("program") as DefaultWorker;
  const site = await deploy({ start, seed, program, worker, env: { ...SECRETS, DB: createDatabase() } });
  const startIsolates = () => {
    const [LHR, CDG, ORD, NRT, home] = site.startIsolates(5);
    return { LHR, CDG, ORD, NRT, home };
  };
  let isolates = startIsolates();
  return {
    site,
    send: (at: IsolateName, path: string, init?: RequestInit): Promise<Response> =>
      isolates[at].fetch(path, init),
    /** The example makes no reservations, so the test stands in for a job that does. */
    getLimiter: (at: IsolateName) => isolates[at].limiter,
    /** Evicts all isolates without notice, and starts the example with these edits. */
    async deploy(edits: readonly Edit[]): Promise<void> {
      await site.redeploy({ esbuildPlugins: [applyEdits(edits)] });
      isolates = startIsolates();
    },
  };
}

export type Deployment = Awaited<ReturnType<typeof startDeployment>>;
