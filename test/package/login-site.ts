/** Checks a site with the manual's login recipe from outside. The templates `*-login` have the routes that it calls. */
import assert from "node:assert/strict";
import { findChromium, NO_CHROMIUM, startChromium } from "../../loadtest/tools/chromium.ts";

type Send = (index: number) => Promise<string | number>;
type Tally = Record<string, number>;

function tally(results: readonly (string | number)[]): Tally {
  const counts: Tally = {};
  for (const result of results) {
    counts[result] = (counts[result] ?? 0) + 1;
  }
  return counts;
}

async function sendInSeries(count: number, send: Send): Promise<Tally> {
  const results: (string | number)[] = [];
  while (results.length < count) {
    results.push(await send(results.length));
  }
  return tally(results);
}

const sendInParallel = async (length: number, send: Send): Promise<Tally> =>
  tally(await Promise.all(Array.from({ length }, (_, index) => send(index))));

const MESSAGE = /Wrong(?= email or)|Too many(?= attempts)|Welcome|Reload(?= the page, and)/;
const ACCEPTS = ["text/html", "*/*", "application/json"];

/** Clients are numbered, and each has its own IP address. */
const buildHeaders = (client: number) => ({ "cf-connecting-ip": `203.0.113.${client}` });

export class LoginSite {
  #origin = "";
  /** The browser's request. Guesses repeat it, because each framework has its own format. */
  #recorded = { path: "", headers: {}, body: "" };

  async #get(path: string, client: number): Promise<{ status: number; text: string }> {
    const response = await fetch(this.#origin + path, { headers: buildHeaders(client) });
    return { status: response.status, text: await response.text() };
  }

  /** Returns the start of the form's message, or else the status. */
  async #logIn(
    client: number,
    email: string,
    password = "wrong",
    { path = this.#recorded.path, accept = "" } = {},
  ): Promise<string | number> {
    const { headers, body } = this.#recorded;
    const response = await fetch(this.#origin + path, {
      method: "POST",
      headers: { ...headers, ...buildHeaders(client), origin: this.#origin, ...(accept && { accept }) },
      body: body.replace("MAILBOX", email).replace("SECRET", password),
    });
    return MESSAGE.exec(await response.text())?.[0] ?? response.status;
  }

  /** `/report` calls the limiter without a request. `/prerendered` has made the same call during the build. */
  async checkRouteCalls(url: string): Promise<void> {
    this.#origin = new URL(url).origin;
    const call = async (path: string): Promise<string> => {
      const { success, limit } = JSON.parse((await this.#get(path, 7)).text);
      return `${success} of ${limit}`;
    };
    assert.deepEqual(await sendInSeries(7, () => call("/report")), { "true of 5": 5, "false of 5": 2 });
    assert.equal(await call("/prerendered"), "true of 5");
  }

  async checkMiddleware(statuses: Tally): Promise<void> {
    assert.deepEqual(await sendInSeries(7, async () => (await this.#get("/guarded", 8)).status), statuses);
  }

  /** The sixth wrong password shows a message in the form. This check must precede the other logins. */
  async checkForm(url: string): Promise<void> {
    this.#origin = new URL(url).origin;
    // A development server compiles each route at its first request, and may then reload its modules.
    for (const path of ["/login", "/quota"]) {
      await this.#get(path, 200);
    }
    const browser = await startChromium(findChromium(process.env) ?? assert.fail(NO_CHROMIUM));
    try {
      const page = await browser.newPage();
      page.setDefaultTimeout(90_000);
      const messages = await sendInSeries(6, async () => {
        await page.goto(`${this.#origin}/login`);
        await page.waitForSelector("form button:enabled");
        await page.fill("[name=email]", "MAILBOX");
        await page.fill("[name=password]", "SECRET");
        const [request] = await Promise.all([
          page.waitForRequest((sent) => sent.method() === "POST"),
          page.click("form button"),
        ]);
        this.#recorded = {
          path: request.url().slice(this.#origin.length),
          headers: request.headers(),
          body: request.postData() ?? "",
        };
        return page.locator("p", { hasText: MESSAGE }).innerText();
      });
      assert.deepEqual(messages, { "Wrong email or password.": 5, "Too many attempts.": 1 });
    } finally {
      await browser.close();
    }
  }

  async #checkOneClient(): Promise<void> {
    assert.deepEqual(await sendInSeries(12, () => this.#logIn(1, "a", "right")), { Welcome: 12 });
    const failures = await sendInSeries(12, (index) =>
      this.#logIn(1, "a", "wrong", { accept: ACCEPTS[index % ACCEPTS.length] }),
    );
    assert.deepEqual(failures, { Wrong: 5, "Too many": 7 });
  }

  async checkLimits(): Promise<void> {
    await this.#checkOneClient();
    const oneAddress = await sendInParallel(30, (index) => this.#logIn(2, `b${index}`));
    assert.deepEqual(oneAddress, { Wrong: 5, "Too many": 25 });
    const oneAccount = await sendInParallel(30, (index) => this.#logIn(100 + index, index % 2 ? "c" : "C"));
    assert.deepEqual(oneAccount, { Wrong: 10, "Too many": 20 });
    const office = await sendInParallel(8, (index) => this.#logIn(3, `d${index}`, "right"));
    assert.deepEqual(office, { Welcome: 8 });
    const { text } = await this.#get("/quota", 1);
    const { remaining, retryAfter, source } = JSON.parse(text);
    assert(remaining === 0 && retryAfter > 0 && source !== "fallback", text);
  }

  /** In Next.js, `/dialog` has the action too, and `/about` forwards it. */
  async checkOtherPages(): Promise<void> {
    const guessAt = (path: string) => sendInSeries(8, () => this.#logIn(1, "f", "wrong", { path }));
    assert.deepEqual([await guessAt("/dialog"), await guessAt("/about")], [{ "Too many": 8 }, { Reload: 8 }]);
  }

  /** The page `/about` calls `/api/items` on the server. Its visitors must not share that path's limit. */
  async checkOwnCalls(): Promise<void> {
    for (let client = 50; client < 62; client += 1) {
      assert.match((await this.#get("/about", client)).text, /API status 200/);
    }
  }

  /** A route bans its visitor. Without a wrapper, the ban applies only where the site calls the limiter. */
  async checkSiteBan(hasWrapper: boolean): Promise<void> {
    assert.equal((await this.#get("/trap", 5)).status, 200);
    // The wrapper's limiter learns of the ban from its hub.
    const signal = AbortSignal.timeout(30_000);
    while (hasWrapper && (await this.#get("/login", 5)).status !== 429) {
      signal.throwIfAborted();
    }
    assert.equal(await this.#logIn(5, "e", "right"), hasWrapper ? 429 : "Too many");
  }

  async checkPathRules(): Promise<void> {
    const getAll = (path: string, count: number) =>
      sendInSeries(count, async () => (await this.#get(path, 4)).status);
    assert.deepEqual(await getAll("/api/items", 12), { 200: 8, 429: 4 });
    assert.equal((await getAll("/onecount-demo", 7))[429], 2);
  }

  /** @param url the same build, with Durable Objects that fail */
  async checkOutage(url: string): Promise<void> {
    await this.checkForm(url);
    await this.#checkOneClient();
    const { status, text } = await this.#get("/quota", 6);
    assert(status === 500 || text.includes('"fallback"'), `the Durable Object still works: ${text}`);
  }
}
