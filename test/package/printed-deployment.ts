/** Runs the deployments that `init` prints against the mock of Cloudflare's API. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import { type Account, startAccount } from "./cloudflare-api.ts";
import { bash, type Shell } from "./shells.ts";

interface PrintedStep {
  readonly title: string;
  readonly script: string;
}

/** Returns the project's own command for deploying an environment. */
export type OwnDeploy = (env?: string) => string;

const deployWithWrangler: OwnDeploy = (env) => `npx wrangler deploy${env ? ` --env ${env}` : ""}`;

const AS_USUAL = /^Deploy your application as usual/;
const LATER = /later deployments/i;

/** Returns the steps that run something, with the command `own` for "as usual". Fails if a command is not in a block. */
export function listPrintedSteps(output: string, own: string): readonly PrintedStep[] {
  const text = output.slice(output.lastIndexOf("To deploy:\n"));
  expect(text.replace(/^ {6}.*/gm, "")).not.toMatch(/\bnp[mx] /);
  return [...text.matchAll(/^ {2}- (.*)\n((?: {6}.*\n)*)/gm)]
    .map(([, title = "", script = ""]) => ({ title, script: AS_USUAL.test(title) ? own : script.trim() }))
    .filter(({ script }) => script !== "");
}

const joinSteps = (steps: readonly PrintedStep[]): string => steps.map(({ script }) => script).join(" &&\n");

/** Returns one script with the first deployment of all environments. */
export const joinFirstSteps = (output: string, own: string): string =>
  joinSteps(listPrintedSteps(output, own).filter(({ title }) => !LATER.test(title)));

/** Returns the scripts for one environment's first deployment, and for its later ones. */
function findDeployment(output: string, deploy: OwnDeploy, env?: string): Record<"first" | "later", string> {
  const steps = listPrintedSteps(output, deploy(env)).filter(
    ({ title, script }) => AS_USUAL.test(title) || /--(?:env|mode) (\w+)/.exec(script)?.[1] === env,
  );
  return {
    first: joinSteps(steps.filter(({ title }) => !LATER.test(title))),
    later: joinSteps(steps.filter(({ script }) => !script.includes("onecount secrets"))),
  };
}

export async function runStep(account: Account, ...args: Parameters<Account["run"]>): Promise<string> {
  const { code, stdout, stderr } = await account.run(...args);
  expect(code, `${args[0]}\n${stdout}${stderr}`).toBe(0);
  return stdout;
}

export interface ExpectedDeployment {
  readonly env?: string | undefined;
  /** The application's Worker, which exists before `init` runs. */
  readonly site: string;
  /** The Workers that get code, in order. */
  readonly workers: readonly string[];
  /** Those of them that run the limiter. */
  readonly limiters: readonly string[];
  /** True if the limiters get ADMIN_TOKEN. */
  readonly hasDashboard: boolean;
}

/** Returns what a setup deploys for the application `name`. */
export function describeSetup(name: string, flags: string, env?: string): ExpectedDeployment {
  const getName = (suffix: string): string => `${name}${suffix}${env === undefined ? "" : `-${env}`}`;
  const [site, limiter, objects] = [getName(""), getName("-limiter"), getName("-limiter-objects")];
  const common = { env, site, hasDashboard: flags.includes("--dashboard") };
  if (flags.includes("--service")) {
    return { ...common, workers: [limiter, site], limiters: [limiter] };
  }
  if (flags.includes("--proxy")) {
    return { ...common, workers: [site, limiter], limiters: [limiter] };
  }
  return {
    ...common,
    workers: flags.includes("--separate-objects") ? [objects, site] : [site],
    limiters: [site],
  };
}

/** Texts that only the limiter's engine, and the client of its service, put into a bundle. */
const [ENGINE, CLIENT] = ["onecount: the default KEY_SECRET", "service-unreachable"];

/**
 * Deploys each environment for the first time. A colleague, who has none of the secrets, then runs the same commands,
 * and those for later deployments.
 */
export async function expectPrintedDeployments(
  account: Account,
  output: string,
  expected: readonly ExpectedDeployment[],
  { shell = bash, deploy = deployWithWrangler }: { shell?: Shell; deploy?: OwnDeploy } = {},
): Promise<void> {
  const secrets = new Map<string, string | undefined>();
  for (const { env, site, workers, limiters, hasDashboard } of expected) {
    const { first, later } = findDeployment(output, deploy, env);
    account.secrets.set(site, {});
    for (const [script, user] of [
      [first, "ann"],
      [later, "bob"],
      [first, "bob"],
    ] as const) {
      const start = account.uploads.length;
      await runStep(account, script, { shell, user });
      const uploads = account.uploads.slice(start);
      expect(uploads.map(({ name }) => name)).toEqual(workers);
      for (const { name, code, bindings, missingWorkers } of uploads) {
        const binds = (variable: string): boolean => bindings.some((binding) => binding.name === variable);
        const isLimiter = limiters.includes(name);
        expect(missingWorkers).toEqual([]);
        expect(binds("RULES") && code.includes(ENGINE), `${name} has the limiter`).toBe(isLimiter);
        if (name === workers.at(-1) && !isLimiter) {
          expect(binds("LIMITER") && code.includes(CLIENT), `${name} calls the limiter`).toBe(true);
        }
        secrets.set(name, isLimiter && hasDashboard ? readSavedSecret(account, name) : undefined);
      }
      expect(new Map([...account.secrets].map(([name, { ADMIN_TOKEN }]) => [name, ADMIN_TOKEN]))).toEqual(
        secrets,
      );
    }
  }
}

/** The last environment's step for the secret must stop, and change nothing, until its Worker can take ADMIN_TOKEN. */
export async function expectSafeUpload(folder: string, output: string, worker: string): Promise<void> {
  const account = await startAccount(folder);
  const { script } = listPrintedSteps(output, "").at(-1) as PrintedStep;
  expect(await account.run(script)).toMatchObject({
    code: 1,
    stderr: expect.stringContaining(`"${worker}" was not found`),
  });
  expect(account.secrets.size).toBe(0);

  account.secrets.set(worker, {});
  account.variables.set(worker, { ADMIN_TOKEN: "value in use" });
  const { code, stdout, stderr } = await account.run(script);
  expect(account.secrets.get(worker)).toEqual({});
  expect([code, stderr]).toEqual([1, expect.stringContaining(`${worker} has ADMIN_TOKEN as a variable`)]);
  expect(stdout + stderr).not.toContain("value in use");

  account.variables.set(worker, { STAGE: "live" });
  account.undeployed.add(worker);
  expect(await account.run(script)).toMatchObject({
    code: 1,
    stderr: expect.stringContaining(`"${worker}" is not deployed`),
  });

  account.undeployed.clear();
  expect(await runStep(account, script)).toContain(`Added ADMIN_TOKEN to ${worker}.`);
  expect(account.uploads).toEqual([]);
  expect(account.secrets.get(worker)).toEqual({ ADMIN_TOKEN: readSavedSecret(account, worker) });
}

export function readSavedSecret(account: Account, worker: string): string | undefined {
  const saved = readFileSync(join(account.getHome(), `${worker}.secrets`), "utf8").match(
    /(?<=^ADMIN_TOKEN=).+/gm,
  );
  expect(saved).toEqual([expect.stringMatching(/^[\da-f]{64}$/)]);
  return saved?.[0];
}

/**
 * Deploys each Worker in a build of its own. A second Worker is also deployed in the application's build, which must fail.
 * @param name the name of the application's Worker
 */
export async function expectSafeDeployment(
  folder: string,
  output: string,
  name: string,
  deploy: OwnDeploy = deployWithWrangler,
): Promise<void> {
  const account = await startAccount(folder);
  const { uploads, secrets } = account;
  for (const suffix of ["", "-limiter", "-limiter-objects"]) {
    secrets.set(name + suffix, {});
  }
  const { later } = findDeployment(output, deploy);
  const expected: string[] = [];
  for (const command of later.split(" &&\n")) {
    const [, suffix] = /(?:-c|cd) (limiter[\w-]*)/.exec(command) ?? [];
    if (suffix !== undefined) {
      const { code, stdout, stderr } = await account.run(command, { build: name });
      expect(uploads.map((upload) => upload.name)).toEqual(expected);
      expect([code, stdout + stderr]).toEqual([1, expect.stringContaining("Workers Builds")]);
    }
    expected.push(suffix === undefined ? name : `${name}-${suffix}`);
    await runStep(account, command, { build: expected.at(-1) });
  }
  expect(uploads.map((upload) => upload.name)).toEqual(expected);
  expect(
    uploads.filter((upload) => "KeyOwner" in Object(upload.exports)).map((upload) => upload.name),
  ).toEqual([expected.find((each) => each !== name) ?? name]);
}
