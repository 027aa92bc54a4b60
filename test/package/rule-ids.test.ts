/** A project edits and renames its rules, and `check --url` warns before a deployment resets their state. */
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, describe, expect, inject, it, vi } from "vitest";
import { formatTime } from "../../cli/ids/entry.ts";
import { convertList } from "../converted-list.ts";
import { countAllowed } from "../count-allowed.ts";
import { ADMIN_TOKEN, callAdminApi, DAY_MS, KEY_SECRET, send, TIME_ZONE, WEEK_SECONDS } from "./admin-api.ts";
import { buildReleasedPackage, RELEASED_SOURCE } from "./released-package.ts";
import {
  buildConfig,
  type CommandResult,
  createProject,
  type DevServer,
  replaceInFile,
  run,
} from "./tools.ts";
import { startInWorkerd } from "./workerd.ts";

const EXACT = { threshold: 1, lease: 0, deadline: "10s" };
const API = {
  match: { path: "/api" },
  limit: 100,
  limits: { by: "code", pro: 200, like: { "acme-*": 300 } },
  window: "month",
  time_zone: TIME_ZONE,
  ...EXACT,
};
const LOGIN = { match: { path: "/login" }, limit: 1, window: "1h", block_for: "7d", ...EXACT };
const RULES = { api: API, login: LOGIN };

interface Variables {
  RULES: Record<string, Record<string, unknown>>;
  RULE_IDS?: unknown;
}

const CODE = `
  import { createLimiter } from "onecount";
  import { api } from "onecount/api";
  export { KeyOwner } from "onecount";

  const limiter = createLimiter({ plugins: [api] });
  const limit = ({ headers }) => Number(headers.get("x-plan")) || undefined;
  const plan = (request) => (limit(request) ? undefined : request.headers.get("x-plan") || undefined);
  const limited = limiter.protect(() => new Response("ok"), { limit, plan });
  export default limited;`;

/** The plan of each client: none, a named plan, a plan that matches a pattern, and a numeric limit from the code. */
const PLANS = { "192.0.3.1": "", "192.0.3.2": "pro", "192.0.3.3": "acme-eu", "192.0.3.4": "5000" };
const [BANNED, OVERRIDDEN, ATTACKER] = ["192.0.3.5", "192.0.3.6", "192.0.3.7"];

let worker: DevServer | undefined;
afterEach(async () => {
  await worker?.stop();
  worker = undefined;
});

class Project {
  readonly folder: string;
  readonly config: string;

  constructor(name: string, vars: object, code = CODE) {
    this.folder = createProject(`rule-ids-${name}`, {
      "src/index.ts": code,
      "wrangler.jsonc": buildConfig(name, { vars }),
    });
    this.config = join(this.folder, "wrangler.jsonc");
  }

  /** Runs the project with the packed package or with version 0.12.0. Its objects keep their storage. */
  async deploy(release: "released" | "packed", secrets: object = { KEY_SECRET }): Promise<void> {
    await worker?.stop();
    const variables = { ADMIN_TOKEN, HEADERS: "legacy", ...secrets };
    const dist = release === "released" ? join(buildReleasedPackage(), "dist") : undefined;
    const options = dist
      ? { alias: { onecount: join(dist, "index.js"), "onecount/api": join(dist, "api.js") } }
      : {};
    worker = await startInWorkerd(this.folder, variables, options);
  }

  run(...args: string[]): Promise<CommandResult> {
    const url = `${worker?.url}/_onecount`;
    const onecount = join(inject("projects"), "node_modules/.bin/onecount");
    return run(
      this.folder,
      "env",
      `ONECOUNT_TOKEN=${ADMIN_TOKEN}`,
      onecount,
      ...args.flatMap((arg) => (arg === "--url" ? [arg, url] : arg)),
    );
  }

  /** The warnings of `check --url --strict`, which fails if and only if there are any. */
  async findWarnings(): Promise<readonly string[]> {
    const { code, stdout, stderr } = await this.run("check", "--url", "--strict");
    const warnings = stdout.split("\n").filter((line) => line.startsWith("warning: "));
    expect([code, stdout], stderr).toEqual([warnings.length > 0 ? 1 : 0, expect.stringContaining("running")]);
    return warnings;
  }

  edit(change: (vars: Variables) => void): void {
    const text = readFileSync(this.config, "utf8");
    const config = JSON.parse(text);
    change(config.vars);
    replaceInFile(this.config, text, JSON.stringify(config));
  }
}

async function writeState(): Promise<void> {
  const url = `${worker?.url}`;
  for (const [ip, plan] of Object.entries(PLANS)) {
    for (let sent = 0; sent < 3; sent++) {
      await send(`${url}/api`, ip, { "x-plan": plan });
    }
  }
  await callAdminApi(url, "block", { rule: "api", key: BANNED, seconds: WEEK_SECONDS });
  await callAdminApi(url, "override", { rule: "api", key: OVERRIDDEN, limit: 700, seconds: WEEK_SECONDS });
  for (let sent = 0; sent < 2; sent++) {
    await send(`${url}/login`, ATTACKER);
  }
}

/** Sends one more request for each client. @param used how many each has sent before */
async function expectState(used: number): Promise<void> {
  const url = `${worker?.url}`;
  for (const [ip, plan] of Object.entries(PLANS)) {
    expect((await send(`${url}/api`, ip, { "x-plan": plan })).status).toBe(200);
  }
  for (const plan of ["", "pro"]) {
    expect((await send(`${url}/api`, BANNED, { "x-plan": plan })).status).toBe(429);
  }
  // An owner takes 400 ms to collect a client's count, so the clients are inspected concurrently.
  const [overridden, [attacker]] = await Promise.all([
    callAdminApi(url, "inspect", { rule: "api", key: OVERRIDDEN }),
    callAdminApi(url, "inspect", { rule: "login", key: ATTACKER }),
    ...Object.entries(PLANS).map(async ([ip, plan]) => {
      const accounts = await callAdminApi(url, "inspect", { rule: "api", key: ip });
      expect([plan, Math.max(...accounts.map(({ count }) => count))]).toEqual([plan, used + 1]);
    }),
  ]);
  expect(overridden).toEqual(expect.arrayContaining([expect.objectContaining({ limit: 700 })]));
  expect(attacker?.blockedUntil).toBeGreaterThan(Date.now() + 6 * DAY_MS);
}

const denyOne = ({ RULES: rules }: Variables): void => {
  for (const rule of Object.values(rules)) {
    rule.deny = ["198.51.100.7"];
  }
};

/** Sets RULE_IDS to the entries that `check --url` has printed in these warnings. */
function addEntries(project: Project, warnings: readonly string[]): void {
  const entries = warnings.map((warning) => /keeps its state: (.*)$/.exec(warning)?.[1]);
  project.edit((vars) => Object.assign(vars, { RULE_IDS: JSON.parse(`{ ${entries.join()} }`) }));
}

describe.skipIf(RELEASED_SOURCE === undefined)(
  "state that 0.12.0 stored under the pinned ids of a converted list",
  { timeout: 120_000 },
  () => {
    /** Returns a project that has lost its RULE_IDS, while its Worker still runs with them. */
    async function startReleased(name: string): Promise<Project> {
      const list = Object.entries(RULES).map(([name, rule]) => ({ name, ...rule }));
      const project = new Project(name, { RULES, RULE_IDS: convertList(list, CODE).RULE_IDS });
      await project.deploy("released");
      await writeState();
      project.edit((vars) => Object.assign(vars, { RULE_IDS: undefined }));
      return project;
    }

    it("survives an upgrade with edits and a rollback, with the entries that `check --url` prints", async () => {
      const project = await startReleased("upgrade");
      project.edit(denyOne);
      const warnings = await project.findWarnings();
      expect(warnings).toEqual([
        expect.stringMatching(/rule "api": a deploy would reset .* its deployed id/),
        expect.stringMatching(/rule "login": a deploy would reset .* its deployed id/),
      ]);
      addEntries(project, warnings);
      expect(await project.findWarnings()).toEqual([]);

      await project.deploy("packed");
      await expectState(3);
      expect(await project.findWarnings()).toEqual([]);
      await project.deploy("released");
      await expectState(4);
    });

    it("survives a move of the rules into code, together with an edit", async () => {
      const project = await startReleased("code");
      const rules = JSON.stringify(RULES).replaceAll('"threshold"', '"deny":["198.51.100.7"],"threshold"');
      writeFileSync(
        join(project.folder, "src/index.ts"),
        CODE.replace("plugins:", `rules: ${rules}, plugins:`),
      );
      project.edit((vars) => Object.assign(vars, { RULES: undefined }));
      const warnings = await project.findWarnings();
      expect(warnings).toEqual(Array(2).fill(expect.stringContaining("deployed id")));
      addEntries(project, warnings);
      expect(await project.findWarnings()).toEqual([]);

      await project.deploy("packed");
      await expectState(3);
    });

    it("keeps a counter per plan until merge_at, when a running isolate switches to the shared counter", async () => {
      const project = await startReleased("merge");
      addEntries(project, await project.findWarnings());
      const [, mergeAt = ""] = /"merge_at": ?"(.*?)"/.exec(readFileSync(project.config, "utf8")) ?? [];
      replaceInFile(project.config, mergeAt, "2026-01-01T00:00:00Z");
      const warnings = await project.findWarnings();
      expect(warnings).toEqual([
        expect.stringMatching(/plans "pro", "like:acme-\*".* passed before its entry was deployed/),
      ]);
      expect(warnings[0]).toContain(mergeAt);
      replaceInFile(project.config, "2026-01-01T00:00:00Z", mergeAt);
      expect(await project.findWarnings()).toEqual([]);

      // The Worker's clock jumps to the time in a request's header.
      replaceInFile(
        join(project.folder, "src/index.ts"),
        "export default limited;",
        `const realNow = Date.now; let shift = 0;
      Date.now = () => realNow() + shift;
      export default { fetch(request, env, ctx) {
        if (request.headers.has("x-now")) shift = Date.parse(request.headers.get("x-now")) - realNow();
        return limited.fetch(request, env, ctx);
      } };`,
      );
      await project.deploy("packed");
      await expectState(3);
      const url = `${worker?.url}`;
      await send(`${url}/`, "192.0.3.9", { "x-now": formatTime(Date.parse(mergeAt) + 1_000) });
      for (const plan of ["", "pro", "acme-eu"]) {
        await send(`${url}/api`, "192.0.3.2", { "x-plan": plan });
      }
      const accounts = await callAdminApi(url, "inspect", { rule: "api", key: "192.0.3.2" });
      expect(new Set(accounts.map(({ count }) => count))).toEqual(new Set([3]));
    });
  },
);

describe("a new project", { timeout: 120_000 }, () => {
  it("gets a warning that explains why a deploy would reset a rule, and how a renamed rule keeps its state", async () => {
    const project = new Project("new", { RULES });
    await project.deploy("packed");
    await send(`${worker?.url}/login`, ATTACKER);
    const original = readFileSync(project.config, "utf8");
    const findAfter = async (change: Parameters<Project["edit"]>[0]): Promise<readonly string[]> => {
      replaceInFile(project.config, readFileSync(project.config, "utf8"), original);
      project.edit(change);
      return project.findWarnings();
    };
    const set = (fields: object) => (vars: Variables) => Object.assign(vars.RULES.login ?? {}, fields);
    expect(await findAfter(denyOne)).toEqual([]);
    expect(await findAfter((vars) => delete vars.RULES.login)).toEqual([]);
    expect(await findAfter(set({ owners: 64, window: "2h" }))).toEqual([
      expect.stringContaining("counts differently (window, owners)"),
    ]);
    expect(await findAfter((vars) => Object.assign(vars, { JURISDICTION: "eu" }))).toEqual([
      expect.stringContaining("JURISDICTION"),
    ]);
    const [renamed = ""] = await findAfter((vars) =>
      Object.assign(vars, { RULES: { api: API, "sign-in": LOGIN } }),
    );
    project.edit((vars) =>
      Object.assign(vars, { RULE_IDS: `{ ${/keeps its state: (.*)$/.exec(renamed)?.[1]} }` }),
    );
    expect(await project.findWarnings()).toEqual([]);
    await project.deploy("packed");
    expect((await send(`${worker?.url}/login`, ATTACKER)).status).toBe(429);
    project.edit((vars) => delete vars.RULE_IDS);
    expect(await project.findWarnings()).toEqual([
      expect.stringContaining("does not give it its deployed id"),
    ]);
  });

  it("gets warnings about missing secrets and an invalid RULE_IDS, even without a local configuration", async () => {
    const project = new Project("secrets", {
      RULES,
      RULE_IDS: { api: "x" },
      WARN_URL: "https://example.com/hook",
    });
    await project.deploy("packed", {});
    rmSync(project.config);
    expect(await project.findWarnings()).toEqual([
      expect.stringMatching(/RULE_IDS: expected an id .*, got "x" for the rule "api"/),
      expect.stringContaining("has no WARN_SECRET"),
    ]);
  });

  /** Sends requests one after the other, and returns how many were allowed. */
  const countAllowedFrom = (requests: number, ip: string, plan = ""): Promise<number> =>
    countAllowed(requests, () => send(`${worker?.url}/api`, ip, { "x-plan": plan }));

  it("keeps a customer's counter when the plan changes, and applies a ban to a plan that is added later", async () => {
    const rule = { ...API, limit: 5, limits: { by: "code", pro: 10 } };
    const project = new Project("plans", { RULES: { api: rule } });
    await project.deploy("packed");
    expect([await countAllowedFrom(7, ATTACKER), await countAllowedFrom(7, ATTACKER, "pro")]).toEqual([5, 5]);
    await callAdminApi(`${worker?.url}`, "block", { rule: "api", key: BANNED, seconds: WEEK_SECONDS });
    project.edit((vars) =>
      Object.assign(vars, { RULES: { api: { ...rule, limits: { ...rule.limits, max: 20 } } } }),
    );
    expect(await project.findWarnings()).toEqual([]);
    await project.deploy("packed");
    expect([await countAllowedFrom(12, ATTACKER, "max"), await countAllowedFrom(1, BANNED, "max")]).toEqual([
      10, 0,
    ]);
  });

  it("keeps the tokens in a bucket while the limit of the rule, or of the client's plan, is 0", async () => {
    const limits = { by: "code", suspended: 0, pro: 4 };
    const bucket = {
      ...API,
      window: "1d",
      time_zone: undefined,
      algorithm: "token-bucket",
      limit: 2,
      burst: 6,
      limits,
    };
    const project = new Project("bucket", { RULES: { api: bucket } });
    await project.deploy("packed");
    expect([await countAllowedFrom(4, ATTACKER), await countAllowedFrom(1, ATTACKER, "suspended")]).toEqual([
      4, 0,
    ]);
    expect(await countAllowedFrom(14, OVERRIDDEN, "pro")).toBe(12);
    for (const [limit, allowed] of [
      [0, 0],
      [2, 2],
    ]) {
      project.edit((vars) => Object.assign(vars, { RULES: { api: { ...bucket, limit } } }));
      await project.deploy("packed");
      expect([limit, await countAllowedFrom(4, ATTACKER)]).toEqual([limit, allowed]);
    }
  });

  it("gets a warning about an unreachable hub", async () => {
    const failing = `import { KeyOwner as Owner } from "onecount";
      export class KeyOwner extends Owner {
        metrics() {
          if (this.ctx.id.name === "apac") throw new Error("overloaded");
          return super.metrics();
        }
      }`;
    const code = CODE.replace('export { KeyOwner } from "onecount";', failing);
    const project = new Project("hubs", { RULES }, code);
    await project.deploy("packed");
    expect(await project.findWarnings()).toEqual([expect.stringContaining("region apac is unreachable")]);
  });

  const buildTwoLimiters = (create: string): string => `
    import { createLimiter } from "onecount";
    export { KeyOwner } from "onecount";
    const app = { fetch: () => new Response("ok") };
    const rule = { match: { path: "/**" }, window: "1h", threshold: 1, lease: 0, deadline: "10s" };
    const low = ${create} createLimiter({ rules: { all: { ...rule, limit: 2 } } }).protect(app);
    const high = ${create} createLimiter({ rules: { all: { ...rule, limit: 100 } } }).protect(app);
    const use = (limited) => (limited.fetch ? limited : limited());
    export default { fetch: (request, env, ctx) => use(request.url.endsWith("/high") ? high : low).fetch(request, env, ctx) };`;

  it("has separate counters for two different rules with the same name, and logs the conflict", async () => {
    const project = new Project("same-name", {}, buildTwoLimiters(""));
    await project.deploy("packed");
    const statuses: number[] = [];
    for (const path of ["high", "high", "high", "low", "low", "low"]) {
      statuses.push((await send(`${worker?.url}/${path}`, ATTACKER)).status);
    }
    expect(statuses).toEqual([200, 200, 200, 200, 200, 429]);
    await vi.waitFor(() => expect(worker?.printed()).toContain("a different rule in another limiter"));
  });

  it("logs that two rules with the same name share a counter if their limiters are created inside handlers", async () => {
    const project = new Project("in-handlers", {}, buildTwoLimiters("() =>"));
    await project.deploy("packed");
    for (const path of ["high", "low"]) {
      await send(`${worker?.url}/${path}`, ATTACKER);
    }
    await vi.waitFor(() => expect(worker?.printed()).toContain("share one counter"));
  });
});
