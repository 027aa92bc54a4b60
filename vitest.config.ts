import { availableParallelism } from "node:os";
import { fileURLToPath } from "node:url";
import { cloudflareTest } from "@cloudflare/vitest-pool-workers";
import { configDefaults, defineConfig } from "vitest/config";
import { parseCLI } from "vitest/node";
import { bundled } from "./test/bundle-plugin.ts";
import { CI_FILES, isFull, RELEASE_FILES } from "./test/length.ts";
import { keepFilesInMemory } from "./test/tmpfs.ts";

const { filter, options } = parseCLI(["vitest", ...process.argv.slice(2)], { allowUnknownOptions: true });
/** A file that is named on the command line always runs, whatever its level. */
const hasFileFilter = filter.length > 0;
/** A plain `npm test` runs only one file of the projects `workerd-first`, `cluster`, `browser` and `package`. */
const isPlainRun = !isFull && !hasFileFilter && options.project === undefined;
process.env.TEST_PLAIN_RUN = String(isPlainRun);
const exclude = hasFileFilter ? [] : [...RELEASE_FILES, ...(isPlainRun ? CI_FILES : [])];
const skippedFilesReporter = {
  onTestRunEnd: () =>
    console.log(
      "SKIPPED: slow tests, and those that need a browser, an installed package or the Git history. See test/README.md.",
    ),
};

/**
 * Each of these files runs in a fresh isolate, which takes two seconds to start. The other workerd files share isolates.
 * A file belongs here if:
 * - it tests something that an isolate does only once, such as logging a warning;
 * - it leaves a broken configuration in the isolate.
 */
const FIRST_IN_ISOLATE = [
  "test/workerd/bad-config.test.ts",
  "test/workerd/calendar-windows.test.ts",
  "test/workerd/client-identity.test.ts",
  "test/workerd/fault-logs.test.ts",
  "test/workerd/free-plan.test.ts",
  "test/workerd/jurisdiction.test.ts",
  "test/workerd/location.test.ts",
  "test/workerd/logs.test.ts",
  "test/workerd/plugins.test.ts",
  "test/workerd/proxy-worker.test.ts",
  "test/workerd/region-hub.test.ts",
  "test/workerd/reported-numbers.test.ts",
  "test/workerd/schema-versions.test.ts",
];
const inWorkerd = {
  globalSetup: ["test/workerd/setup.ts"],
  setupFiles: [
    "test/workerd/capture-console.ts",
    "test/workerd/vitest-patches.ts",
    "test/workerd/log-budget.ts",
    "test/workerd/end-of-test.ts",
  ],
  testTimeout: 60_000,
  // Otherwise Vitest forwards a Durable Object's logs from that object's own context, and waits for them forever.
  disableConsoleIntercept: true,
};

// The tests start hundreds of Node processes, which share their compiled code through this cache.
process.env.NODE_COMPILE_CACHE ??= fileURLToPath(new URL("node_modules/.cache/node", import.meta.url));
// esbuild and the TypeScript compiler are short-lived Go processes, so they can collect garbage less often.
process.env.GOGC ??= "400";
keepFilesInMemory();

/** Node loads the sources directly. Vite would transform each file, and turn every use of an import into a getter call. */
const inNode = { experimental: { viteModuleRunner: false, nodeLoader: false } };

/** Collects garbage less often. Each core already runs a test process, so the collector's own threads would only compete. */
const GC_FLAGS = ["--min-semi-space-size=64", "--initial-old-space-size=512", "--single-threaded-gc"];

/** These only stop tests that hang. A plain run has only short ones. */
const cpuBoundTimeouts = isPlainRun
  ? { testTimeout: 120_000 }
  : { testTimeout: 900_000, hookTimeout: 900_000 };

/** Options for tests over HTTP. Their files share a process and its connections. */
const overHttp = {
  ...inNode,
  exclude,
  setupFiles: ["test/keep-alive.ts"],
  isolate: false,
  testTimeout: 120_000,
  hookTimeout: 60_000,
};

/** The repository's Worker with the default headers, so that tests can read a client's quota from every response. */
const WORKER = {
  wrangler: { configPath: "./wrangler.toml" },
  miniflare: { bindings: { HEADERS: "draft-10" } },
};

export default defineConfig({
  test: {
    // Print the logs of failed tests only.
    silent: "passed-only",
    ...(isPlainRun && { reporters: [...configDefaults.reporters, skippedFilesReporter] }),
    slowTestThreshold: Number.POSITIVE_INFINITY,
    // Cluster tests spend most of their time waiting. Those in real time need spare CPU, so no more files run at once.
    maxWorkers: 4,
    projects: [
      // The core and the tools, in Node.
      // Files share a process, so that the core is loaded and compiled once. A file must undo its global changes.
      {
        test: {
          ...inNode,
          name: "unit",
          include: ["test/unit/**/*.test.ts"],
          exclude,
          execArgv: GC_FLAGS,
          setupFiles: ["test/unit/support/seed.ts"],
          isolate: false,
          ...cpuBoundTimeouts,
          // These files are CPU-bound, and each additional process compiles the core again.
          // Vitest requires a separate group for a project with a different `maxWorkers`.
          maxWorkers: availableParallelism(),
          sequence: { groupOrder: 1 },
        },
      },
      // The package's bundle on the virtual platform, in Node. Files share a process, which builds the bundle once.
      {
        test: {
          ...inNode,
          name: "virtual",
          include: ["test/virtual/**/*.test.ts"],
          execArgv: GC_FLAGS,
          exclude,
          isolate: false,
          ...cpuBoundTimeouts,
          maxWorkers: availableParallelism(),
          sequence: { groupOrder: 1 },
        },
      },
      // The Worker and its Durable Objects, in workerd.
      {
        plugins: [bundled(hasFileFilter), cloudflareTest(WORKER)],
        test: {
          ...inWorkerd,
          name: "workerd",
          include: ["test/workerd/**/*.test.ts"],
          exclude: FIRST_IN_ISOLATE,
          isolate: false,
        },
      },
      {
        plugins: [bundled(hasFileFilter), cloudflareTest(WORKER)],
        test: { ...inWorkerd, name: "workerd-first", include: isPlainRun ? [] : FIRST_IN_ISOLATE },
      },
      // End-to-end tests over HTTP, in a local cluster. Most files in a process share a cluster, so each client gets a
      // unique IP address.
      {
        test: {
          ...overHttp,
          name: "cluster",
          include: [isPlainRun ? "test/cluster/claim-and-forward.test.ts" : "test/cluster/**/*.test.ts"],
          setupFiles: [...overHttp.setupFiles, "test/cluster/production-rules.ts"],
        },
      },
      // The dashboard, in Chromium if it is installed.
      {
        test: {
          ...overHttp,
          name: "browser",
          include: isPlainRun ? [] : ["test/browser/**/*.test.ts"],
          // The browser needs the whole CPU. These files therefore run last.
          sequence: { groupOrder: 3 },
          maxWorkers: 2,
        },
      },
      // The published package, installed in sample projects.
      {
        test: {
          ...overHttp,
          name: "package",
          include: isPlainRun ? [] : ["test/package/**/*.test.ts"],
          globalSetup: ["test/package/setup.ts"],
          // The test of the quick start runs `wrangler dev` without these settings.
          env: {
            // These two features of `wrangler dev` take a third of its time.
            X_LOCAL_EXPLORER: "false",
            X_LOCAL_OBSERVABILITY: "false",
            // Printing the banner involves a check for updates.
            WRANGLER_HIDE_BANNER: "true",
            NODE_OPTIONS: `${process.env.NODE_OPTIONS ?? ""} --require ${JSON.stringify(`${import.meta.dirname}/test/package/wrangler-preload.cjs`)}`,
          },
          testTimeout: 180_000,
          // These files keep compilers busy, which would starve the cluster's long tests in real time.
          sequence: { groupOrder: 2 },
          maxWorkers: 3,
        },
      },
    ],
  },
});
