/** Parses the command line of `npm run bench`. */

import { globSync } from "node:fs";
import { fail, parseOptions } from "../../cli/terminal/run.ts";
import { parseIntegerOption } from "../../cli/terminal/values.ts";
import { quote } from "../../shared/quote.ts";
import { PREVIOUS_RELEASE, releasedSource } from "../tools/released.ts";
import type { Context } from "./benchmark.ts";
import { SITE_CASES } from "./sites.ts";
import { STARTUP_CASES } from "./startup-workers.ts";
import { SCENARIOS } from "./throughput-scenarios.ts";

/** The median of fewer rounds is too noisy. */
export const ROUNDS_MIN = 7;
const CASES = [...SCENARIOS.map(({ name }) => name), ...Object.keys(SITE_CASES)];
const STARTUP_WORKERS = Object.keys(STARTUP_CASES);
const ROUNDS_DEFAULT = 15;
const ROUNDS_MAX = 1_000;

const formatHelp = (benchmarks: readonly string[]): string => `npm run bench [-- options]

Runs the benchmarks on this machine. They take several minutes, and need an otherwise idle machine.

memory      the memory of one isolate's counters, after millions of clients
startup     the cost of a cold start in workerd
service     the cost of a call through the service binding, and of starting the second Worker
lone-request
            the CPU time of a request to an idle isolate, with its background work
bill        what Cloudflare would charge, simulated in virtual time
large-site  the load that 100,000 ordinary users put on the hubs, scaled down and in virtual time
crowded-hub how many isolates one hub serves, with and without a dashboard, in virtual time
botnet      what up to a million bots do to the hubs and to other clients, in virtual time
network-bans
            how the CPU time for adding network bans grows with their number
earlier-groups
            what entries under an earlier rule id cost the requests of other clients
collector   the CPU time of usage records and reports in workerd, with 100000 and 1000000 clients a day
quota-calls the latency and the cost of charge, reserveAll and peek beside a plain Durable Object, in virtual time
waits       how long requests wait under the README's rules on sites of three sizes, in virtual time
latency     the latency that each limiter adds at four POPs, in running isolates
processes   throughput and latency on one to three workerd processes, if SeaweedFS is installed
throughput  the CPU time per request in workerd, compared with other limiters and with an earlier commit

--only LIST    run only some of ${benchmarks.join(", ")} (default: all)
--rounds N     the rounds of each comparison, at least ${ROUNDS_MIN} (default: ${ROUNDS_DEFAULT}). lone-request,
               latency and processes run half as many.
--cases LIST   the Workers that throughput measures (default: all): some of
               ${CASES.join(", ")}
--starts LIST  the Workers that startup measures (default: all): some of
               ${STARTUP_WORKERS.join(", ")}
--workloads RE the workloads of bill, crowded-hub, botnet, collector and waits whose names match this regular
               expression, such as "login|llm" (default: all)
--log FILE     the access log for the workloads of bill that replay one (default: examples/traffic/access.log)
--beside ID    another commit for throughput, lone-request and bill to measure, or "none" (default: ${PREVIOUS_RELEASE}
               for throughput, otherwise none)
--json         print one JSON document on stdout
--help         show this help

Limiters that need Redis are measured only if redis-server is installed.
`;

export interface BenchOptions extends Omit<Context, "progress"> {
  /** In the order in which the benchmarks run, without duplicates. */
  readonly only: readonly string[];
  readonly json: boolean;
}

/** Exits with an error if the arguments are invalid. @param benchmarks the names of all benchmarks */
export function readOptions(benchmarks: readonly string[], args?: string[]): BenchOptions {
  const { values } = parseOptions(
    {
      only: { type: "string" },
      rounds: { type: "string" },
      cases: { type: "string" },
      starts: { type: "string" },
      workloads: { type: "string" },
      log: { type: "string" },
      beside: { type: "string" },
      json: { type: "boolean" },
    },
    formatHelp(benchmarks),
    0,
    args,
  );
  const { only = benchmarks.join(), rounds = `${ROUNDS_DEFAULT}`, json = false } = values;
  return {
    only: parseSelection("--only", only, benchmarks),
    rounds: parseIntegerOption("--rounds", rounds, ROUNDS_MIN, ROUNDS_MAX),
    cases: values.cases === undefined ? undefined : parseSelection("--cases", values.cases, CASES),
    starts:
      values.starts === undefined ? undefined : parseSelection("--starts", values.starts, STARTUP_WORKERS),
    workloads: values.workloads === undefined ? undefined : parseWorkloads(values.workloads),
    log: values.log,
    beside: values.beside === "none" ? undefined : parseBeside(values.beside),
    json,
  };
}

function parseWorkloads(pattern: string): RegExp {
  try {
    return new RegExp(pattern);
  } catch {
    return fail(`--workloads: expected a regular expression such as "login|llm", got ${quote(pattern)}`);
  }
}

function parseBeside(commit: string | undefined): Context["beside"] {
  const source =
    commit === undefined || /^[0-9a-f]{7,40}$/.test(commit)
      ? releasedSource(commit ?? PREVIOUS_RELEASE)
      : undefined;
  if (source !== undefined) {
    // Such a commit would ignore the scenarios' rules, run without limits, and look fast.
    if (globSync("shared/rules/**/rule-table.ts", { cwd: source }).length === 0) {
      fail(`--beside: expected a commit that reads RULES as a table, got ${quote(commit)}`);
    }
    return { name: commit ?? `release ${PREVIOUS_RELEASE}`, source, isRequested: commit !== undefined };
  }
  if (commit !== undefined) {
    fail(`--beside: expected a commit hash of this repository or "none", got ${quote(commit)}`);
  }
  return undefined;
}

function parseSelection(flag: string, text: string, all: readonly string[]): readonly string[] {
  const wanted = text.split(",");
  if (wanted.some((name) => !all.includes(name))) {
    fail(`${flag}: expected some of ${all.join(", ")}, got ${quote(text)}`);
  }
  return all.filter((name) => wanted.includes(name));
}
