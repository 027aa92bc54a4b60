/**
 * Generates days of traffic for three sites. Each client's role determines whether it is legitimate (model-labelled).
 * Every day has new visitors, attackers and request rates, so rules from one day are tested on different requests.
 */
import { drawBelow, type Random, seededRandom, seedFor } from "../tools/random.ts";

/** "honest" marks a legitimate client, and "other" an abusive one. The label files use the same words. */
export type Label = "honest" | "other";

export interface GeneratedRequest {
  /** Unix time in seconds. */
  readonly at: number;
  readonly client: string;
  /** The client's role, such as "shopper". */
  readonly role: string;
  readonly label: Label;
  /** A line of the site's log. */
  readonly line: string;
}

export const SITES = ["shop", "dashboard", "api"] as const;
export type Site = (typeof SITES)[number];

const FIRST_DAY = Date.parse("2026-03-02T00:00:00Z") / 1_000;
const HOUR = 3_600;
const DAY = 24 * HOUR;
const DASHBOARD_FILES = 190;
const GOOGLEBOT = "Mozilla/5.0 (compatible; Googlebot/2.1; +http://www.google.com/bot.html)";
const PROBES = [".env", ".git/config", "wp-login.php", "backup.sql", "phpinfo.php", "config.yml"];

/** Returns one day's requests, sorted by time. */
export function generateDay(site: Site, number: number): readonly GeneratedRequest[] {
  const day = new Day(site, number);
  ({ shop, dashboard, api })[site](day);
  return day.requests.filter(({ at }) => at < day.start + DAY).sort((a, b) => a.at - b.at);
}

/** Logs a request such as `GET /path`, at a time in seconds after midnight. */
type Send = (second: number, request: string, status?: number) => void;

interface Sender {
  readonly address?: string;
  readonly agent?: string;
  /** Whether it sends referers, as browsers do. */
  readonly sendsReferer?: boolean;
  readonly key?: string;
}

class Day {
  readonly requests: GeneratedRequest[] = [];
  readonly start: number;
  readonly #site: Site;
  readonly #number: number;
  readonly #random: Random;
  #addresses = 0;

  constructor(site: Site, number: number) {
    this.#site = site;
    this.#number = number;
    this.start = FIRST_DAY + number * DAY;
    this.#random = seededRandom(seedFor(number, site));
  }

  between(min: number, max: number): number {
    return min + drawBelow(this.#random, max - min + 1);
  }

  chance(share: number): boolean {
    return this.#random() < share;
  }

  /** Draws from a heavy-tailed distribution: mostly 1 to 3, and sometimes many more. */
  drawHeavyTail(max: number): number {
    return Math.min(max, Math.floor(1 / (1 - this.#random()) ** 0.8));
  }

  /** Returns a new IP address in 198.18.0.0/15, which is reserved for benchmarks. */
  address(): string {
    this.#addresses += 1;
    return `198.18.${(this.#number * 4 + (this.#addresses >> 8)) & 0xff}.${this.#addresses & 0xff}`;
  }

  browser(): string {
    return `Mozilla/5.0 (Windows NT 10.0; Win64; x64) Chrome/${this.between(132, 143)}.0.0.0 Safari/537.36`;
  }

  client(role: string, label: Label, sender: Sender = {}): Send {
    const { address: client = this.address(), agent = this.browser(), sendsReferer = false, key } = sender;
    return (second, request, status = 200) => {
      const at = this.start + Math.floor(second);
      const [method, uri] = request.split(" ");
      const headers = { "User-Agent": [agent], ...(key !== undefined && { "X-Api-Key": [key] }) };
      const [, day, month, year, time] = new Date(at * 1_000).toUTCString().split(" ");
      const line =
        this.#site === "api"
          ? JSON.stringify({ ts: at, request: { remote_ip: client, method, uri, headers }, status })
          : `${client} - - [${day}/${month}/${year}:${time} +0000] "${request} HTTP/1.1" ${status} 512 "${sendsReferer ? "https://example.com/" : "-"}" "${agent}"`;
      this.requests.push({ at, client, role, label, line });
    };
  }

  /** Calls `each` repeatedly, `pause` seconds apart, starting at a random time. */
  run(times: number, pause: number, each: (second: number, index: number) => void): void {
    const start = this.between(0, Math.max(0, Math.floor(DAY - times * pause)));
    for (let index = 0; index < times; index++) {
      each(start + index * pause, index);
    }
  }
}

const times = (count: number, each: (index: number) => void): void => {
  for (let index = 0; index < count; index++) {
    each(index);
  }
};

/** Logs in, sometimes after wrong passwords. Returns the time afterwards. */
function logIn(day: Day, send: Send, start: number, failureStatus: number): number {
  let second = start;
  times(day.chance(0.2) ? day.drawHeavyTail(6) : 0, () => {
    send(second, "POST /login", failureStatus);
    second += day.between(4, 20);
  });
  send(second, "POST /login", 302);
  return second + 1;
}

/** @param failureStatus the site's status for a wrong password */
function addBruteForceAttacks(day: Day, failureStatus: number): void {
  const guess = (role: string, count: number, pause: number, sender?: Sender): void => {
    const send = day.client(role, "other", sender);
    day.run(count, pause, (second) => send(second, "POST /login", failureStatus));
  };
  guess("brute-force attacker", day.between(200, 900), 0.3, { agent: "python-requests/2.32" });
  guess("brute-force attacker with a browser's user agent", day.between(60, 300), day.between(2, 8));
  guess("slow brute-force attacker", day.between(150, 280), 300);
  times(10, () => guess("member of a botnet", day.between(2, 4), 600));
}

function addScanner(day: Day): void {
  const send = day.client("scanner", "other", { sendsReferer: day.chance(0.5) });
  day.run(day.between(80, 600), 0.2, (second, index) =>
    send(second, `GET /d${Math.floor(index / PROBES.length)}/${PROBES[index % PROBES.length]}`, 404),
  );
}

/** A shop, which responds to a wrong password with 401. */
function shop(day: Day): void {
  const visit = (send: Send): void => {
    let second = day.between(7 * HOUR, 22 * HOUR);
    times(12, (file) => send(second + 1, `GET /static/${file}.${file < 8 ? "js" : "css"}`));
    if (day.chance(0.3)) {
      second = logIn(day, send, second + 5, 401);
    }
    times(day.drawHeavyTail(40), () => {
      // Some visitors open several products in tabs.
      times(day.chance(0.05) ? day.between(3, 9) : 1, () => {
        const product = day.between(1, 5_000);
        second += 1;
        send(second, `GET /products/${product}`, day.chance(0.02) ? 404 : 200);
        times(3, (picture) => send(second, `GET /pictures/${product}-${picture}.jpg`));
        send(second, `GET /api/stock/${product}`);
      });
      second += day.between(5, 90);
      if (day.chance(0.15)) {
        send(second, "POST /cart", 302);
      }
    });
  };
  times(120, () => visit(day.client("shopper", "honest", { sendsReferer: true })));
  const address = day.address();
  times(25, () => visit(day.client("office", "honest", { address, sendsReferer: true })));
  const crawl = (send: Send, count: number, pause: number, path = "/products"): void =>
    day.run(count, pause, (second, index) => send(second, `GET ${path}/${index}`));
  crawl(day.client("Googlebot", "honest", { address: "66.249.66.1", agent: GOOGLEBOT }), 700, 0.7);
  crawl(day.client("fake Googlebot", "other", { agent: GOOGLEBOT }), day.between(500, 1_200), 0.4);
  crawl(day.client("scraper", "other", { agent: "Scrapy/2.11" }), day.between(900, 2_000), 0.1);
  crawl(
    day.client("scraper with a browser's user agent", "other"),
    day.between(600, 1_500),
    day.between(1, 3),
  );
  crawl(day.client("slow scraper", "other"), 1_400, 60);
  crawl(day.client("scraper of the API", "other", { agent: "axios/1.7" }), 1_500, 0.1, "/api/stock");
  const headless = day.client("scraper in a real browser", "other", { sendsReferer: true });
  day.run(day.between(200, 400), 4, (second, index) => {
    headless(second, `GET /products/${index}`);
    times(3, (picture) => headless(second, `GET /pictures/${index}-${picture}.jpg`));
  });
  const monitor = day.client("monitor", "honest", { agent: "curl/8.5.0" });
  day.run(288, 300, (second) => monitor(second, "GET /"));
  const spammer = day.client("spammer", "other", { agent: "Go-http-client/1.1" });
  day.run(day.between(100, 300), 1, (second) => spammer(second, "POST /contact", 302));
  addBruteForceAttacks(day, 401);
  addScanner(day);
}

/**
 * A dashboard of 190 files, which polls its API while it is open. A wrong password returns the form again, with 200.
 */
function dashboard(day: Day): void {
  const work = (send: Send, start: number, minutes: number): void => {
    const second = logIn(day, send, start, 200);
    times(day.chance(0.25) ? day.between(2, 3) : 1, (tab) => {
      send(second + tab * 8, "GET /dashboard");
      times(DASHBOARD_FILES, (file) => send(second + tab * 8 + file / 100, `GET /assets/chunk-${file}.js`));
      times(12, (panel) => send(second + tab * 8 + 2, `GET /api/panels/${panel}`));
    });
    times(minutes, (minute) => send(second + 60 * minute, "GET /api/alerts"));
  };
  times(30, () =>
    work(
      day.client("user", "honest", { sendsReferer: true }),
      day.between(7 * HOUR, 18 * HOUR),
      day.between(5, 60),
    ),
  );
  // The office starts work at nine, and all of its browsers have the same user agent.
  const office = day.client("office", "honest", { sendsReferer: true });
  times(day.between(20, 30), () => work(office, 9 * HOUR + day.between(0, 1_200), day.between(20, 90)));
  work(day.client("screen on a wall", "honest", { sendsReferer: true }), 0, 1_440);
  const scraper = day.client("scraper of the API", "other", { agent: "python-httpx/0.28" });
  day.run(day.between(2_000, 3_000), 0.05, (second, index) => scraper(second, `GET /api/panels/${index}`));
  addBruteForceAttacks(day, 200);
  addScanner(day);
}

/** An API whose customers use API keys. Its log is in Caddy's format. */
function api(day: Day): void {
  const call = (send: Send, count: number, pause: number): void =>
    day.run(count, pause, (second) =>
      send(second, `GET /v1/items/${day.between(1, 9_999)}`, day.chance(0.03) ? 404 : 200),
    );
  const customer = (role: string, number: number, address = day.address()): Send =>
    day.client(role, "honest", { address, agent: "python-requests/2.32", key: `key-${number}` });
  times(40, (number) =>
    times(day.drawHeavyTail(5), () => call(customer("customer", number), day.between(5, 60), 1)),
  );
  call(customer("customer who polls all day", 40), 1_440, 60);
  call(customer("large customer", 41), day.between(800, 1_500), 0.3);
  const platform = day.address();
  times(10, (number) => call(customer("platform of many customers", 50 + number, platform), 200, 5));
  const address = day.address();
  day.run(day.between(1_500, 3_000), 0.05, (second, index) =>
    day.client("attacker who guesses API keys", "other", { address, key: `guess-${index}` })(
      second,
      "GET /v1/items/1",
      401,
    ),
  );
  const walker = day.client("customer who tries all ids", "other", { agent: "curl/8.5.0", key: "key-99" });
  day.run(day.between(1_500, 3_000), 0.05, (second, index) =>
    walker(second, `GET /v1/accounts/${index}`, index % 50 === 0 ? 200 : 404),
  );
  addScanner(day);
}
