/** Abusive clients do not move the proposed limits. `SEED=7` selects other cases. */
import { expect, it } from "vitest";
import { DEFAULT_DESTINATION } from "../../../../../cli/traffic/propose/destination.ts";
import { proposeFromLogs } from "../../../../../cli/traffic/propose/logs.ts";
import { drawBelow, type Random, seededRandom } from "../../../../../simulation/tools/random.ts";
import { cases } from "../../../../length.ts";
import { createTempFolder } from "../../../temp-project.ts";
import { BROWSER, line, times } from "./log-lines.ts";

const SEED = Number(process.env.SEED ?? 1);
const DAY = 86_400;
const STEPS = [1, 10, 100, 1_000, 10_000].flatMap((scale) =>
  [10, 15, 20, 30, 40, 50, 60, 80].map((step) => scale * step),
);
const { file } = createTempFolder();

type Send = (second: number, request: string, status?: number) => string;

const drawBetween = (random: Random, min: number, max: number): number => min * (max / min) ** random();
/** A log-normal factor around 1, as the activity of real visitors has. */
const drawFactor = (random: Random, sigma: number): number =>
  Math.exp(sigma * Math.sqrt(-2 * Math.log(1 - random())) * Math.cos(2 * Math.PI * random()));

/** Draws a site, and a day of its visitors. */
function buildCleanLog(random: Random, clients: number, loginFailure: number): string {
  const pages = drawBetween(random, 1, 10);
  const files = drawBetween(random, 3, 60);
  const calls = drawBetween(random, 2, 30);
  const sigma = drawBetween(random, 0.3, 1);
  const [apiShare = 0, loginShare = 0, formShare = 0] = [0, 0, 0].map(() => drawBetween(random, 0.03, 1));
  return times(clients, (person) => {
    const start = drawBelow(random, DAY);
    const burst = (count: number, request: (index: number) => string, status = 200): string =>
      times(Math.ceil(count), (index) =>
        line(`10.1.${person >> 8}.${person & 255}`, start + 50 * random(), request(index), { status }),
      );
    return [
      burst(pages * drawFactor(random, sigma), () => `GET /p/${drawBelow(random, 500)}`),
      burst(files * drawFactor(random, sigma), (index) => `GET /static/${index}.js`),
      random() < apiShare ? burst(calls * drawFactor(random, sigma), (index) => `GET /api/${index}`) : "",
      random() < formShare ? burst(drawFactor(random, sigma), () => "POST /cart") : "",
      random() < loginShare
        ? burst(1, () => "POST /login", 302) +
          burst(drawFactor(random, 0.7) - 1, () => "POST /login", loginFailure)
        : "",
    ].join("");
  });
}

const ABUSES: Readonly<
  Record<string, (send: Send, second: number, index: number, loginFailure: number) => string>
> = {
  "brute force": (send, second, _, loginFailure) => send(second, "POST /login", loginFailure),
  "XML-RPC brute force": (send, second) => send(second, "POST //xmlrpc.php"),
  scan: (send, second, index) => send(second, `GET /probe${index}`, 404),
  "scan that gets 200": (send, second, index) => send(second, `GET /v2/${index}/.env`),
  scraping: (send, second, index) => send(second, `GET /p/${index}`),
  "page flood": (send, second) => send(second, "GET /search"),
  "form spam": (send, second) => send(second, "GET /cart") + send(second, "POST /cart"),
  "API scraping": (send, second, index) => send(second, `GET /api/${index}`),
  "file flood": (send, second, index) => send(second, `GET /static/${index}.js`),
};

/** Draws abusers of one kind or of all kinds, at any rate, and with or without a browser's behavior. */
function buildAbuse(random: Random, clients: number, loginFailure: number): string {
  const kinds = Object.values(ABUSES);
  const onlyKind = kinds[drawBelow(random, kinds.length + 3)];
  const drawPlan = () => ({
    isDisguised: random() < 0.7,
    pause: drawBetween(random, 0.02, 20),
    requests: Math.round(drawBetween(random, 3, 1_000)),
  });
  // The members of a botnet all behave alike.
  const botnetPlan = random() < 0.5 ? drawPlan() : undefined;
  return times(clients, (abuser) => {
    const abuse = onlyKind ?? (kinds[drawBelow(random, kinds.length)] as (typeof kinds)[number]);
    const { isDisguised, pause, requests } = botnetPlan ?? drawPlan();
    const headers = isDisguised ? { agent: BROWSER } : { agent: "python-requests/2.32", referer: "-" };
    const send: Send = (second, request, status = 200) =>
      line(`10.2.0.${abuser}`, second, request, { ...headers, status });
    const start = drawBelow(random, DAY / 2);
    return times(requests, (index) => {
      const second = start + pause * index;
      const disguise = isDisguised && index % 4 === 0 ? send(second, "GET /static/0.js") : "";
      return abuse(send, second, index, loginFailure) + disguise;
    });
  });
}

/** Returns each rule's position among the round limits. A login rule may count all attempts or the failed ones. */
async function proposeSteps(log: string): Promise<ReadonlyMap<string, number>> {
  const { rules } = await proposeFromLogs([file("access.log", log)], {}, DEFAULT_DESTINATION);
  return new Map(
    rules.map(({ name, limit }) => [name.replace("wrong-login", "login"), STEPS.indexOf(limit)]),
  );
}

it.each(Array.from({ length: cases(40) }, (_, index) => 1_000 * SEED + index))(
  "adding 5 percent of abusive clients moves no limit by more than one rounding step (seed %i)",
  async (seed) => {
    const random = seededRandom(seed);
    const clients = Math.round(drawBetween(random, 40, 300));
    const loginFailure = random() < 0.5 ? 401 : 200;
    const log = buildCleanLog(random, clients, loginFailure);
    const clean = await proposeSteps(log);
    const abused = await proposeSteps(log + buildAbuse(random, Math.floor(0.05 * clients), loginFailure));
    expect([...clean.keys()]).toEqual(expect.arrayContaining(["pages", "files"]));
    const moved = [...clean].filter(
      ([name, step]) => !(Math.abs((abused.get(name) ?? Number.NaN) - step) <= 1),
    );
    expect(
      moved.map(([name, step]) => `${name}: ${STEPS[step]} to ${STEPS[abused.get(name) ?? -1]}`),
    ).toEqual([]);
  },
);
