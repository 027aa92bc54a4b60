/** One random history of a site, and what its customers may expect after each step. */
import { expect } from "vitest";
import { hashShape } from "../../../../shared/rules/ids/rule-ids.ts";
import { parseRuleTable } from "../../../../shared/rules/rule.ts";
import { drawBelow, type Random, seededRandom } from "../../../../simulation/tools/random.ts";
import { PREVIOUS } from "../../../previous-release.ts";
import { DAY, type Deployment, deploy, HOUR, MINUTE, type Scope, SECOND } from "../../support/deployment.ts";
import { createFrontEnds, type FrontEnds, POPS } from "../../support/front-ends.ts";

/** Under a limit of 0, each allowed request has spent one credit. */
const SHAPES = [
  { window: "day" },
  { window: "month" },
  { window: "month", time_zone: "Asia/Tokyo" },
  { window: "month", owners: 2 },
  { window: "1h", algorithm: "fixed-window" },
].map((shape) => ({ match: false, limit: 0, on_failure: "closed", ...shape }));

/** Each can compute the keys of those before it. */
const SECRETS = [
  { KEY_SECRET: undefined, KEY_SECRET_PREVIOUS: undefined },
  { KEY_SECRET: "the first secret of this trial", KEY_SECRET_PREVIOUS: undefined },
  { KEY_SECRET: "the second secret of this trial", KEY_SECRET_PREVIOUS: "the first secret of this trial" },
];

const worker = ({ load, rules }: Scope) => ({ limiter: load("core").createLimiter({ rules }) });

interface Version {
  /** `undefined` for the source of this repository. */
  readonly source: string | undefined;
  readonly shape: number;
  readonly secret: number;
  /** Set once the rule has been renamed. A new rule then has its old name. */
  readonly pin: string | undefined;
}

interface Customer {
  readonly key: string;
  bought: number;
  spent: number;
  /** The idempotency keys of its charges. */
  readonly jobs: string[];
  /** The requests that may have been charged without being allowed. */
  failed: number;
  /** `unknown` while a command may have taken effect, or not have reached every version. */
  ban: "never" | "banned" | "lifted" | "unknown";
}

export class Trial {
  readonly #site: Deployment<unknown>;
  readonly #random: Random;
  readonly #customers: Customer[] = ["ann", "bob", "eve"].map((key) => ({
    key,
    bought: 0,
    spent: 0,
    jobs: [],
    failed: 0,
    ban: "never",
  }));
  readonly #history: Version[];
  readonly #steps: string[] = [];
  /** The isolates of all versions that are in use: in a gradual deployment, or in a second Worker. */
  #isolates: (readonly [Version, FrontEnds])[] = [];
  #hasOldObjects: boolean;
  #hasFault = false;

  private constructor(site: Deployment<unknown>, random: Random, first: Version) {
    this.#site = site;
    this.#random = random;
    this.#history = [first];
    this.#hasOldObjects = first.source !== undefined;
  }

  static async start(seed: number): Promise<Trial> {
    const random = seededRandom(seed);
    const source = random() < 0.4 ? PREVIOUS : undefined;
    const first = {
      source,
      shape: drawBelow(random, SHAPES.length),
      secret: drawBelow(random, 2),
      pin: undefined,
    };
    const entry = random() < 0.5 ? "core" : "index";
    const objects = ({ load }: Scope) => ({ KeyOwner: load(entry).KeyOwner });
    return new Trial(await deploy({ seed, worker, objects, ...toOptions(first) }), random, first);
  }

  #pick<Item>(items: readonly Item[]): Item {
    return items[drawBelow(this.#random, items.length)] as Item;
  }

  get #latest(): Version {
    return this.#history.at(-1) as Version;
  }

  /** Runs the steps, and names them in an error. */
  async run(count: number): Promise<void> {
    try {
      // Only a client with credits shows whether it is banned.
      await this.#buy(this.#customers[0] as Customer, 30);
      await this.#buy(this.#customers[1] as Customer, 30);
      for (let step = 0; step < count; step++) {
        await this.#runStep();
      }
      await this.#finish();
    } catch (cause) {
      throw new Error(`${cause}\nafter ${JSON.stringify(this.#history[0])}\n${this.#steps.join("\n")}`, {
        cause,
      });
    }
  }

  async #runStep(): Promise<void> {
    const customer = this.#pick(this.#customers);
    const actions = [
      [10, () => this.#request(customer)],
      [3, () => this.#buy(customer)],
      [2, () => this.#charge(customer)],
      [2, () => this.#repeatCharge(customer)],
      [2, () => this.#ban(customer)],
      [2, () => this.#lift(customer)],
      [4, () => this.#deploy()],
      [1, () => this.#changeObjects()],
      [2, () => this.#wait()],
      [1, () => this.#evict()],
      [
        3,
        () =>
          this.#withFault(() =>
            this.#pick([this.#request, this.#request, this.#buy, this.#charge]).call(this, customer),
          ),
      ],
    ] as const;
    await this.#pick(actions.flatMap(([weight, action]) => Array<typeof action>(weight).fill(action)))();
  }

  #getIsolate(): readonly [Version, FrontEnds] {
    if (this.#isolates.length === 0 || this.#random() < 0.4) {
      const isolate = this.#site.startIsolate(this.#pick(POPS));
      this.#isolates.push([this.#latest, createFrontEnds(() => isolate)]);
      return this.#isolates.at(-1) as [Version, FrontEnds];
    }
    return this.#pick(this.#isolates);
  }

  async #call([version, { code }]: readonly [Version, FrontEnds], method: string, ...args: unknown[]) {
    const result = await code(method, version.pin ? "renamed" : "api", ...args);
    const { success, reason, credits, code: error } = result;
    this.#steps.push(
      `${JSON.stringify(version)} ${method} ${JSON.stringify([args, success, reason, credits, error])}`,
    );
    return result;
  }

  /** True if a version can reach all entries. */
  #seesAll({ secret, pin }: Version): boolean {
    return this.#history.every((other) => other.secret <= secret && (pin || !other.pin));
  }

  async #request(customer: Customer): Promise<void> {
    const isolate = this.#getIsolate();
    const { success, reason } = await this.#call(isolate, "limit", customer.key);
    customer.spent += Number(success);
    customer.failed += Number(!success && this.#hasFault);
    expect(customer.spent, "spent credits").toBeLessThanOrEqual(customer.bought);
    if (customer.ban === "never") {
      expect(reason, "a client that was never banned").not.toBe("blocked");
    }
    if (!this.#seesAll(isolate[0])) {
      return;
    }

    if (customer.ban === "banned") {
      expect(success, "a banned client").toBe(false);
    }
    const isServed = ["never", "lifted"].includes(customer.ban) && !this.#hasFault;
    if (isServed) {
      expect(reason, "a client without a ban").not.toBe("blocked");
    }
    if (isServed && customer.spent + customer.failed < customer.bought) {
      expect(success, "a paying customer").toBe(true);
    }
  }

  /** The webhook arrives again until it succeeds, and sometimes once more. */
  async #buy(customer: Customer, amount = 1 + drawBelow(this.#random, 4)): Promise<void> {
    const purchase = [
      customer.key,
      amount,
      { carryOver: true, idempotencyKey: `payment-${this.#steps.length}` },
    ];
    const isolate = this.#getIsolate();
    for (let tries = 0; (await this.#call(isolate, "topUp", ...purchase)).code !== undefined; tries++) {
      expect(this.#hasFault && tries < 2, "a failed purchase").toBe(true);
      this.#site.network.heal();
    }
    customer.bought += amount;

    await this.#site.advance(2 * SECOND);
    const other = this.#getIsolate();
    if (!this.#hasFault && this.#seesAll(other[0])) {
      expect(await this.#call(other, "topUp", ...purchase)).toMatchObject({ duplicate: true });
    }
  }

  /** A job is retried until its charge succeeds. It costs one credit. */
  async #charge(customer: Customer): Promise<void> {
    if (customer.spent + customer.failed >= customer.bought) {
      return;
    }
    const idempotencyKey = `job-${this.#steps.length}`;
    const isolate = this.#getIsolate();
    const charge = () => this.#call(isolate, "charge", customer.key, 1, { idempotencyKey });
    let result = await charge();
    for (let tries = 0; result.code !== undefined; tries++) {
      expect(this.#hasFault && tries < 2, "a failed charge").toBe(true);
      this.#site.network.heal();
      result = await charge();
    }

    // A version with an older secret may count separately, where the client has no credits.
    const isSeparate = result.credits === undefined && !this.#seesAll(isolate[0]);
    customer[isSeparate ? "failed" : "spent"] += 1;
    customer.jobs.push(idempotencyKey);
    await this.#settle();
  }

  async #repeatCharge({ key, jobs }: Customer): Promise<void> {
    const isolate = this.#getIsolate();
    if (jobs.length > 0 && this.#seesAll(isolate[0])) {
      const repeat = await this.#call(isolate, "charge", key, 1, { idempotencyKey: this.#pick(jobs) });
      expect(repeat, "a repeated charge").toMatchObject({ duplicate: true });
    }
  }

  async #ban(customer: Customer): Promise<void> {
    expect((await this.#call(this.#getIsolate(), "block", customer.key, "forever")).code).toBeUndefined();
    // A ban that a version repeats after a lift that it has missed is still the lifted one.
    customer.ban = customer.ban === "unknown" ? "unknown" : "banned";
    await this.#settle();
  }

  async #lift(customer: Customer): Promise<void> {
    const isolate = this.#getIsolate();
    expect((await this.#call(isolate, "unban", customer.key)).code).toBeUndefined();
    if (customer.ban !== "never") {
      customer.ban = this.#seesAll(isolate[0]) ? "lifted" : "unknown";
    }
    await this.#settle();
  }

  /** An idle isolate can allow one request before it has caught up with its hub, whichever group the entry is in. */
  async #settle(): Promise<void> {
    await this.#site.advance(6 * SECOND);
    for (const [{ pin }, { code }] of this.#isolates) {
      await code("peek", pin ? "renamed" : "api", "nobody");
    }
    await this.#site.advance(SECOND);
  }

  async #deploy(): Promise<void> {
    const latest = this.#latest;
    const edited = { ...latest, source: undefined, shape: drawBelow(this.#random, SHAPES.length) };
    const [rule] = parseRuleTable({ api: SHAPES[latest.shape] }).rules;
    // A rename pins one id, so the rule must not have had others.
    const mayRename = latest.pin === undefined && this.#history.every(({ shape }) => shape === latest.shape);
    const next = this.#pick<Version>([
      edited,
      edited,
      { ...latest, source: undefined, secret: Math.min(SECRETS.length - 1, latest.secret + 1) },
      {
        ...latest,
        source: undefined,
        pin: mayRename && rule ? `${rule.ruleId}.${hashShape(rule)}` : latest.pin,
      },
      // An undone edit, and a rollback.
      { ...this.#pick(this.#history), pin: latest.pin },
      { ...latest, source: PREVIOUS },
    ]);

    // A version from before a rename would give its entries to the new rule with the old name.
    const isGradual = this.#random() < 0.5 && next.pin === latest.pin;
    this.#steps.push(`deploy ${JSON.stringify(next)}${isGradual ? ", gradually" : ""}`);
    this.#history.push(next);
    if (isGradual) {
      await this.#site.redeployWorkers(toOptions(next));
    } else {
      await this.#site.advance(2 * SECOND);
      await this.#site.redeploy(toOptions(next));
      [this.#isolates, this.#hasOldObjects] = [[], next.source !== undefined];
    }
  }

  async #changeObjects(): Promise<void> {
    this.#hasOldObjects = !this.#hasOldObjects;
    this.#steps.push(`objects of ${this.#hasOldObjects ? "0.12.0" : "today"}`);
    await this.#site.advance(2 * SECOND);
    await this.#site.redeployObjects({ source: this.#hasOldObjects ? PREVIOUS : undefined });
    await this.#settle();
  }

  async #wait(): Promise<void> {
    const ms = this.#pick([MINUTE, 7 * HOUR, 2 * DAY, 2 * DAY]);
    this.#steps.push(`wait ${ms} ms`);
    await this.#site.advance(ms);
    // The platform keeps no isolate for so long.
    if (ms > MINUTE) {
      this.#site.evictIsolates();
      this.#isolates = [];
    }
  }

  async #evict(): Promise<void> {
    this.#steps.push("evict");
    this.#site.evictIsolates();
    this.#site.resetObjects("owner");
    this.#isolates = [];
    await this.#site.advance(MINUTE);
  }

  async #withFault(run: () => Promise<void>): Promise<void> {
    const { network } = this.#site;
    const from = drawBelow(this.#random, 8);
    const [link, fault] = this.#pick([
      [{ to: "owner" }, { error: new Error("Network connection lost.") }],
      [{ to: "owner" }, { losesReply: true }],
      [{ to: "owner" }, { delayMs: Number.POSITIVE_INFINITY }],
      [{ from: "isolate", to: this.#pick(["weur", "enam", "apac"]) }, { delayMs: Number.POSITIVE_INFINITY }],
    ] as const);
    this.#steps.push(`fault ${JSON.stringify(link)} ${Object.keys(fault)} from call ${from}`);

    let calls = 0;
    network.inject(link, () => (link.to !== "owner" || calls++ >= from ? fault : undefined));
    this.#hasFault = true;
    await run();
    await this.#site.advance(10 * SECOND);
    network.heal();
    this.#hasFault = false;
    await this.#site.advance(MINUTE);
    await this.#settle();
  }

  /** Whatever has happened, the latest release under the latest secret finds everything. */
  async #finish(): Promise<void> {
    const last = { ...this.#latest, source: undefined, secret: SECRETS.length - 1 };
    await this.#site.advance(MINUTE);
    await this.#site.redeploy(toOptions(last));
    this.#history.push(last);
    [this.#isolates, this.#hasOldObjects] = [[], false];

    for (const customer of this.#customers) {
      const { key, bought, failed } = customer;
      await this.#request(customer);
      await this.#call(this.#getIsolate(), "peek", key);
      const { credits = 0 } = await this.#call(this.#getIsolate(), "peek", key);
      expect(credits, `the credits of ${key}`).toBeLessThanOrEqual(bought - customer.spent);
      expect(credits, `the credits of ${key}`).toBeGreaterThanOrEqual(bought - customer.spent - failed);

      for (const rule of last.pin ? ["other", "api"] : ["other"]) {
        const { reason, credits } = await this.#getIsolate()[1].code("peek", rule, key);
        expect([reason, credits], `${key} under ${rule}`).toEqual(["denied", undefined]);
      }
    }
  }
}

function toOptions({ source, shape, secret, pin }: Version) {
  const other = { ...SHAPES[0], window: "week" };
  const rules = pin ? { renamed: SHAPES[shape], api: other, other } : { api: SHAPES[shape], other };
  return { source, rules: rules as never, env: { ...SECRETS[secret], RULE_IDS: pin && { renamed: pin } } };
}
