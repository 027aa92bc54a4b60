/** Tests examples/login with legitimate users and with brute-force attackers. */

import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { cases } from "../length.ts";
import { copyExample, type DevServer, replaceInFile } from "./tools.ts";
import { startInWorkerd } from "./workerd.ts";

const PASSWORD = "correct horse";
/** The number of failed logins to one account, from any IP address, after which its user sees a warning. */
const ACCOUNT_LIMIT = 30;

let worker: DevServer;
beforeAll(async () => {
  const folder = copyExample("login", "login-dev");
  replaceInFile(join(folder, "src/index.ts"), "limit: 100,", `limit: ${ACCOUNT_LIMIT},`);
  worker = await startInWorkerd(folder);
});
afterAll(() => worker?.stop());

interface Page {
  readonly status: number;
  readonly headers: Headers;
  readonly text: string;
}

const logIn = (account: string, password: string, ip: string): Promise<Page> =>
  post(new URLSearchParams({ account, password }), ip);

async function post(
  body: string | URLSearchParams | FormData,
  ip: string,
  headers: Readonly<Record<string, string>> = {},
): Promise<Page> {
  const response = await fetch(`${worker.url}/login`, {
    method: "POST",
    headers: { ...headers, "CF-Connecting-IP": ip },
    body,
  });
  return { status: response.status, headers: response.headers, text: await response.text() };
}

const listStatuses = (pages: readonly Page[]): readonly number[] => pages.map(({ status }) => status);

/** Runs a task several times with limited concurrency, and returns the results in order. */
async function runTasks<T>(
  tasks: number,
  concurrency: number,
  task: (index: number) => Promise<T>,
): Promise<T[]> {
  const results: T[] = [];
  let next = 0;
  const work = async (): Promise<void> => {
    while (next < tasks) {
      const index = next++;
      results[index] = await task(index);
    }
  };
  await Promise.all(Array.from({ length: concurrency }, work));
  return results;
}

it("allows any number of successful logins from one user and IP address", async () => {
  const pages = await runTasks(cases(1_000), 4, () => logIn("ann", PASSWORD, "203.0.113.1"));
  expect(new Set(listStatuses(pages))).toEqual(new Set([200]));
  expect(pages.at(-1)?.text).toContain("Welcome, ann");
  expect(pages.at(-1)?.text).not.toContain("guessing");
});

it("rejects the sixth failed login with the time to wait, and still allows the user from another IP address", async () => {
  const guesses = await runTasks(6, 1, (index) => logIn("ann", `guess ${index}`, "203.0.113.2"));
  expect(listStatuses(guesses)).toEqual([401, 401, 401, 401, 401, 429]);
  const denied = await logIn("ann", PASSWORD, "203.0.113.2");
  const seconds = Number(denied.headers.get("Retry-After"));
  expect([denied.status, seconds > 60]).toEqual([429, true]);
  expect(denied.text).toContain(`try again</a> in ${Math.ceil(seconds / 60)} minutes`);
  expect((await logIn("ann", PASSWORD, "203.0.113.3")).status).toBe(200);
});

it("checks only five of fifty concurrent password guesses", async () => {
  const guesses = await runTasks(50, 50, (index) => logIn("ann", `guess ${index}`, "203.0.113.4"));
  expect(listStatuses(guesses).filter((status) => status === 401)).toHaveLength(5);
});

it("uses one counter for all spellings of an account name, and for all addresses of an IPv6 /64 network", async () => {
  const spellings = ["bob", " Bob", "BOB ", "ｂｏｂ", "bob", "bOb"];
  const ips = ["2001:db8::1", "2001:db8:0:0:1::1", "2001:db8::2:0:0:1", "2001:db8:0:0:5:6:7:8"];
  const guesses = await runTasks(6, 1, (index) =>
    logIn(spellings[index] ?? "", "guess", ips[index % ips.length] ?? ""),
  );
  expect(listStatuses(guesses)).toEqual([401, 401, 401, 401, 401, 429]);
  expect((await logIn("bob", "guess", "2001:db8:0:1::1")).status).toBe(401);
});

it("rejects password spraying from one IP address after 50 attempts", async () => {
  const guesses = await runTasks(51, 1, (index) => logIn(`name ${index}`, "123456", "203.0.113.5"));
  expect(listStatuses(guesses)).toEqual([...Array(50).fill(401), 429]);
});

it("allows a user whose account is attacked from many IP addresses, and shows a warning", async () => {
  await runTasks(ACCOUNT_LIMIT, 4, (index) => logIn("ann", "guess", `198.51.100.${index}`));
  const user = await logIn("ann", PASSWORD, "203.0.113.6");
  expect([user.status, user.text]).toEqual([200, expect.stringContaining("Somebody is guessing")]);
});

const FORM = { "Content-Type": "application/x-www-form-urlencoded" };

it.each([
  ["begins with a byte-order mark", (guess: number) => `\uFEFFaccount=x${guess}&account=ann`],
  ["has another account field first", (guess: number) => `account=x${guess}&account=ann`],
  ["has another account field last", (guess: number) => `account=ann&account=x${guess}`],
  ["has invalid UTF-8", (guess: number) => `x=%FF\u0000${guess}&account=ann`],
])("checks at most five password guesses for an account if the form %s", async (label, form) => {
  const ip = `203.0.113.${100 + label.length}`;
  const guesses = await runTasks(7, 1, (index) => post(`${form(index)}&password=guess`, ip, FORM));
  expect(listStatuses(guesses).filter((status) => status === 401).length).toBeLessThanOrEqual(5);
  const right = await post(`${form(8)}&password=${encodeURIComponent(PASSWORD)}`, ip, FORM);
  expect(right.text).not.toContain("Welcome");
});

it("responds with 400 to a form that is too large to be counted by its account name", async () => {
  for (const spaces of [5_000, 70_000]) {
    expect((await logIn("ann", `${PASSWORD}${" ".repeat(spaces)}`, "203.0.113.8")).status).toBe(400);
  }
});

it("rejects cross-site login attempts without counting them against the visitor", async () => {
  const ip = "203.0.113.9";
  const guesses = await runTasks(6, 1, () =>
    post("account=ann&password=guess", ip, { ...FORM, "Sec-Fetch-Site": "cross-site" }),
  );
  expect(new Set(listStatuses(guesses))).toEqual(new Set([403]));
  expect((await logIn("ann", PASSWORD, ip)).status).toBe(200);
});

it("escapes the account name in its HTML", async () => {
  const { text } = await logIn('"><script>', "guess", "203.0.113.7");
  expect(text).toContain('value="&quot;&gt;&lt;script&gt;"');
});
