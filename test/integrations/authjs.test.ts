/** The manual's `authorize` function, in the real Auth.js. */
import { expect, inject, it } from "vitest";
import { readLoginSample, VERIFY_PASSWORD } from "../package/framework-logins.ts";
import { buildConfig, createProject } from "../package/tools.ts";
import { startWorker } from "./projects.ts";

const MAIN = `
import { Auth } from "@auth/core";
import Credentials from "@auth/core/providers/credentials";
import { authorize, checked } from "./authorize";
import { limiter } from "./limiter";

export { KeyOwner } from "onecount/core";

const config = { basePath: "/auth", secret: "x".repeat(40), trustHost: true, providers: [Credentials({ authorize })] };
export default limiter.protect((request) =>
  request.url.endsWith("/checked") ? Response.json(checked.splice(0).length) : Auth(request, config),
);
`;

it.runIf(inject("isInstalled"))("Auth.js checks 5 of 20 guesses, and other users still sign in", async () => {
  const verifyPassword = VERIFY_PASSWORD.replace("await ", "checked.push(email); await ");
  const folder = createProject("third-party/authjs", {
    "src/index.ts": MAIN,
    "src/authorize.ts": `${readLoginSample("authorize.ts")}${verifyPassword}export const checked = [];`,
    "src/limiter.ts": readLoginSample("limiter.ts"),
    "wrangler.jsonc": buildConfig("authjs", {}),
  });
  const { url } = await startWorker(folder);
  const csrf = await fetch(`${url}/auth/csrf`);
  const { csrfToken } = (await csrf.json()) as { csrfToken: string };
  const cookie = csrf.headers
    .getSetCookie()
    .map((line) => line.split(";")[0])
    .join("; ");
  const signIn = async (client: number, password: string, headers: object): Promise<boolean> => {
    const response = await fetch(`${url}/auth/callback/credentials`, {
      method: "POST",
      redirect: "manual",
      headers: { ...headers, cookie, "CF-Connecting-IP": `192.0.2.${client}` },
      body: new URLSearchParams({ csrfToken, email: `${client}@example.com`, password }),
    });
    await response.text();
    return response.headers.getSetCookie().some((line) => line.includes("session-token"));
  };
  const countChecks = async (): Promise<unknown> => (await fetch(`${url}/checked`)).json();

  // The first client posts a form, and the second calls `signIn()`.
  for (const [client, headers] of [{}, { "X-Auth-Return-Redirect": "1" }].entries()) {
    await Promise.all(Array.from({ length: 20 }, () => signIn(client, "wrong", headers)));
    expect(await signIn(client, "right", headers)).toBe(false);
    expect(await countChecks()).toBe(5);
    for (let login = 0; login < 7; login += 1) {
      expect(await signIn(9, "right", headers)).toBe(true);
    }
    expect(await countChecks()).toBe(7);
  }
});
