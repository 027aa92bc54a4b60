/** Runs the deployments that `init` prints against the mock of Cloudflare's API. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import { type Account, startAccount } from "./cloudflare-api.ts";
import { bash, type Shell } from "./shells.ts";

export interface PrintedDeployment {
  readonly env: string | undefined;
  readonly first: string;
  readonly later: string;
}

/** Returns the commands for each environment. Fails if the output has any other command for deploying. */
export function listPrintedDeployments(output: string): readonly PrintedDeployment[] {
  const steps = output.slice(output.lastIndexOf("To deploy:\n"));
  const pattern = /The first deployment(?: of the \w+ "(.+)")?.*\n((?: {6}.*\n)+).*Later.*\n((?: {6}.*\n)+)/g;
  expect(steps.replace(pattern, "")).not.toMatch(/\bnp[mx] /);
  return [...steps.matchAll(pattern)].map(([, env, first = "", later = ""]) => ({ env, first, later }));
}

export async function runStep(account: Account, ...args: Parameters<Account["run"]>): Promise<string> {
  const { code, stdout, stderr } = await account.run(...args);
  expect(code, `${args[0]}\n${stdout}${stderr}`).toBe(0);
  return stdout;
}

export interface ExpectedDeployment {
  readonly env?: string | undefined;
  /** The Workers that get code, in order. */
  readonly workers: readonly string[];
  /** Those of them that run the limiter, and therefore get KEY_SECRET. */
  readonly limiters: readonly string[];
}

/** Returns what a setup deploys for the application `name`. */
export function describeSetup(name: string, flags: string, env?: string): ExpectedDeployment {
  const getName = (suffix: string): string => `${name}${suffix}${env === undefined ? "" : `-${env}`}`;
  const [site, limiter, objects] = [getName(""), getName("-limiter"), getName("-limiter-objects")];
  if (flags.includes("--service")) return { env, workers: [limiter, site], limiters: [limiter] };
  if (flags.includes("--proxy")) return { env, workers: [site, limiter], limiters: [limiter] };
  return { env, workers: flags.includes("--separate-objects") ? [objects, site] : [site], limiters: [site] };
}

/** Texts that only the limiter's engine, and the client of its service, put into a bundle. */
const [ENGINE, CLIENT] = ["KEY_SECRET is not set", "service-unreachable"];

/**
 * Deploys each environment for the first time. A colleague, who has none of the secrets, then runs the same commands,
 * and those for later deployments.
 */
export async function expectPrintedDeployments(
  account: Account,
  output: string,
  expected: readonly ExpectedDeployment[],
  shell: Shell = bash,
): Promise<void> {
  const printed = listPrintedDeployments(output);
  expect(printed.map(({ env }) => env)).toEqual(expected.map(({ env }) => env));
  const secrets = new Map<string, string | undefined>();
  for (const [index, { workers, limiters }] of expected.entries()) {
    const { first, later } = printed[index] as PrintedDeployment;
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
        if (name === workers.at(-1) && !isLimiter)
          expect(binds("LIMITER") && code.includes(CLIENT), `${name} calls the limiter`).toBe(true);
        secrets.set(name, isLimiter ? readSavedSecret(account, name) : undefined);
      }
      expect(new Map([...account.secrets].map(([name, { KEY_SECRET }]) => [name, KEY_SECRET]))).toEqual(
        secrets,
      );
    }
  }
}

/** The last environment's first deployment must stop while its Worker has KEY_SECRET as a plain variable. */
export async function expectVariableKept(folder: string, output: string, worker: string): Promise<void> {
  const account = await startAccount(folder);
  const { first } = listPrintedDeployments(output).at(-1) as PrintedDeployment;
  account.secrets.set(worker, {});
  account.variables.set(worker, { KEY_SECRET: "value in use" });
  const { code, stdout, stderr } = await account.run(first);
  expect(account.secrets.get(worker)).toEqual({});
  expect(account.uploads).toEqual([]);
  expect([code, stderr]).toEqual([1, expect.stringContaining(`${worker} has KEY_SECRET as a variable`)]);
  expect(stdout + stderr).not.toContain("value in use");

  account.variables.set(worker, { STAGE: "live" });
  await runStep(account, first);
  expect(account.secrets.get(worker)).toEqual({ KEY_SECRET: readSavedSecret(account, worker) });
}

export function readSavedSecret(account: Account, worker: string): string | undefined {
  const saved = readFileSync(join(account.getHome(), `${worker}.secrets`), "utf8").match(
    /(?<=^KEY_SECRET=).+/gm,
  );
  expect(saved).toEqual([expect.stringMatching(/^[\da-f]{64}$/)]);
  return saved?.[0];
}

/**
 * Deploys each Worker in a build of its own. A second Worker is also deployed in the application's build, which must fail.
 * @param name the name of the application's Worker
 */
export async function expectSafeDeployment(folder: string, output: string, name: string): Promise<void> {
  const account = await startAccount(folder);
  const { uploads, secrets } = account;
  for (const suffix of ["", "-limiter", "-limiter-objects"]) secrets.set(name + suffix, {});
  const { later } = listPrintedDeployments(output)[0] as PrintedDeployment;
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
