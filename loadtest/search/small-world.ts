/**
 * The simulator's world with its isolates, owners and checkers, in which nothing happens by itself or by chance. `events` lists all that
 * can happen next, and `play` lets one of them happen.
 *
 *    request    the next request of the script comes
 *    arrive     any message that is under way arrives, so each may overtake each other
 *    wake       a party's timers that are due run
 *    pass       time passes to the next moment: a timer, a time that is noted anywhere, one or two windows after a decision
 *    faults     as many as the script allows: a message is lost, comes twice or is late; an isolate or an owner ends
 *
 * A party is an isolate or an owner. An event includes all that its party does at once, such as writing a row. A message takes no time
 * unless it is late, and then it arrives at any later moment. Hubs are left out: news goes to each isolate as a message of its own. Clocks
 * are right, and all jitter is 0.
 */
import { messageOf } from "../../package/cli/cli.ts";
import { Agenda, once } from "../../package/replay/agenda.ts";
import { KeyHasher } from "../../shared/keys/key.ts";
import { SWEEP_PAUSE } from "../../shared/owner/accounts.ts";
import { MESSAGE_LIFE_MAX } from "../../shared/owner/shares.ts";
import { REGIONS, type Region } from "../../shared/places/region.ts";
import type { Ask, News } from "../../shared/protocol/messages.ts";
import { ownerName } from "../../shared/rules/owner-name.ts";
import { RuleSet } from "../../shared/rules/rule-set.ts";
import { readRules } from "../clients/rules.ts";
import { Checks, Chorus } from "../simulator/checks/all.ts";
import type { Violation } from "../simulator/checks/checker.ts";
import { goOn } from "../simulator/checks/encore.ts";
import { Progress } from "../simulator/checks/progress.ts";
import { Clock } from "../simulator/clock.ts";
import { Tally } from "../simulator/faults.ts";
import { Hub } from "../simulator/hub.ts";
import { Isolate } from "../simulator/isolate.ts";
import { type Links, Network, type Way } from "../simulator/network.ts";
import { type CallResult, type Death, Owner } from "../simulator/owner.ts";
import type { Request } from "../simulator/request.ts";
import { Watch } from "../simulator/watch.ts";
import { START, World } from "../simulator/world.ts";
import type { Random } from "../tools/random.ts";
import type { Opened } from "./rewrite.ts";
import type { FaultKind, Script } from "./scripts.ts";
import { Story } from "./story.ts";

export type Action =
  | "request"
  | "arrive"
  | "wake"
  | "pass"
  | "lose"
  | "fail"
  | "copy"
  | "end"
  | Exclude<Death, "taken">
  | "finish";

export interface WorldEvent {
  readonly action: Action;
  /** A message, a party or a time. It keeps its number whatever happens at other parties. */
  readonly of: number;
  /** A bit for each party, and for each shared thing, that the event needs or changes. */
  readonly touches: number;
}

/** Faults share their budget, and time concerns everybody. The lower bits are the parties'. */
const BUDGET = 1 << 8;
const EVERYTHING = -1;

const FAULT_OF: Partial<Record<Action, FaultKind>> = {
  ...{ lose: "loss", fail: "loss", copy: "copy" },
  ...{ end: "death", before: "death", written: "death", answered: "death" },
};

const CLIENT = "ip=a";
const REGION = REGIONS[0] as Region;
/** Isolates are at rest if none has anything to do for so long, ms: reports may be put off for 3 s. */
const REST_MS = 3_500;
/** A client that comes back is answered by then, ms. */
const RETURN_MS = 5_000;

interface Message {
  readonly number: number;
  readonly kind: "Ask" | "answer" | "news";
  readonly from: number;
  readonly to: number;
  /** When it was sent, if it is late. */
  readonly lateSince?: number;
  readonly arrive: () => void;
  /** Tells the caller that the call failed. */
  readonly fail?: () => void;
}

interface Timer {
  readonly at: number;
  readonly run: () => void;
}

/** An isolate that hears all news, without a connection to a hub. */
class ListeningIsolate extends Isolate {
  override get listens(): boolean {
    return true;
  }

  override listen(): void {}
}

/** A timer that was overtaken by what it waited for does nothing. Keeping it would only multiply the orders. */
const SPENT = once(() => {});
SPENT();
function isSpent(run: (() => void) & Partial<Opened>): boolean {
  const { $site, $read } = SPENT as Partial<Opened>;
  const isOnce = $site !== undefined && run.$site === $site;
  return isOnce && run.$read?.().includes(true) === $read?.().includes(true);
}

/** Keeps the timers of each party apart, until the script is over. */
class Timers extends Agenda {
  /** Whose event is played. Without one this is the simulator's agenda. */
  party: number | undefined;
  /** By party, then by time. */
  readonly later: (readonly Timer[])[] = [];
  /** Part of the event that is played. */
  readonly atOnce: (() => void)[] = [];

  override at(at: number, run: () => void): void {
    const { party, later } = this;
    if (party === undefined) super.at(at, run);
    else if (at <= this.now) this.atOnce.push(run);
    else later[party] = [...(later[party] ?? []), { at, run }].sort((one, other) => one.at - other.at);
  }
}

class HeldNetwork extends Network {
  override readonly carry: Network["carry"];

  constructor(world: World, carry: Network["carry"]) {
    super(world.agenda, world.random, world.tally);
    this.carry = carry;
  }
}

class PassingHub extends Hub {
  override readonly announce: Hub["announce"];

  constructor(world: World, announce: (news: readonly News[]) => void) {
    super(world, REGION, new Clock(world.agenda));
    this.announce = announce as Hub["announce"];
  }
}

export class SmallWorld extends World {
  /** In an encore this draws the highest cost, of which isolates know least. */
  override readonly random: Random = () => (this.#isOver ? 0.99 : 0);
  override readonly agenda: Timers = new Timers(START);
  override readonly network: Network = new HeldNetwork(this, (way, _, arrive, fail) =>
    this.#carry(way, arrive, fail),
  );
  readonly requests: Request[] = [];
  readonly #story: Story;
  readonly #script: Script;
  readonly #checks: Checks;
  /** Isolates, then owners. */
  readonly #parties: readonly (Isolate | Owner)[];
  readonly #hub: Hub = new PassingHub(this, (news) => this.#spread(news));
  readonly #otherHubs: Hub = new PassingHub(this, () => {});
  readonly #leftOut: Set<unknown>;
  /** What ended isolates knew. */
  #gone: readonly object[] = [];
  /** By number. */
  #underWay: readonly Message[] = [];
  /** How many messages went from each party to each other. */
  readonly #sent: number[];
  readonly #left: Record<FaultKind | "pause", number>;
  /** By request; 0 while it waits. */
  readonly #decidedAt: number[] = [];
  /** When the last request or late message came. */
  #stirredAt = START;
  #isPausing = false;
  #isOver = false;
  #called = 0;
  #death: Death | undefined;

  /** @param print gets a line for each event */
  constructor(script: Script, print?: (line: string) => void) {
    const isolates = 1 + Math.max(...script.requests.map(({ isolate }) => isolate));
    const places = [..."ABC".slice(0, isolates)].map((code) => ({
      code,
      latitude: 0,
      longitude: 0,
      region: REGION,
    }));
    super({ rules: readRules(script.rules), places, random: () => 0, distance: 0 });
    const { rules, hashers, agenda } = this;
    this.#script = script;
    this.#left = { loss: 0, copy: 0, late: 0, death: 0, ...script.faults, pause: script.pauses };
    this.isolates = places.map(({ code }, place) => {
      const own = {
        isolate: `${place + 1}`.padStart(16, "0"),
        pop: code,
        place,
        seed: 1,
        table: { sets: 1 },
      };
      const ways = { region: REGION, links: this.links[place] as Links, clock: new Clock(agenda) };
      return new ListeningIsolate(this, { ...own, ...ways, rules, hashers, idle: false, unlimited: false });
    });
    rules.forEach((rule, index) => {
      const name = ownerName(rule, (hashers[index] as KeyHasher).hash(CLIENT));
      this.owners.set(name, new Owner(this, name, 0, new Clock(agenda)));
    });
    this.#parties = [...this.isolates, ...this.owners.values()];
    this.#sent = Array.from({ length: this.#parties.length ** 2 }, () => 0);
    agenda.later.push(...this.#parties.map(() => []));
    this.deathOf = () => this.#death;
    this.#checks = new Checks(
      this,
      Object.values(script.faults).every((most) => most === 0),
    );
    this.#story = new Story(this, print);
    this.witness = new Chorus([this.#story, this.#checks]);
    // These never change, or only count for the simulator's report, or keep what can be computed anew.
    this.#leftOut = new Set([
      ...[script, rules, ...rules, hashers, places, this.links, ...this.links, this.network, this.#story],
      ...[Hub, PassingHub, Watch, Clock, Tally, KeyHasher, RuleSet],
    ]);
    this.#leftOut.add(this.#leftOut);
  }

  get violation(): Violation | undefined {
    return this.#checks.violations[0];
  }

  /** Whether checkers compare the last event with events at other parties, so that their order may change a verdict. */
  get wasObserved(): boolean {
    return this.#story.isObserved;
  }

  /** This checker counts the steps of one moment, to stop an event that never ends. The search itself stops an order that never does. */
  get uncounted(): unknown {
    return Progress;
  }

  isLeftOut(object: object): boolean {
    return this.#leftOut.has(object.constructor) || this.#leftOut.has(object) || this.#gone.includes(object);
  }

  // ── Messages ──────────────────────────────────────────────────────────────────────────────────

  override call(
    isolate: Isolate,
    name: string,
    asks: readonly Ask[],
    end: (result: CallResult) => void,
  ): void {
    this.#called = this.#parties.indexOf(this.owners.get(name) as Owner);
    super.call(isolate, name, asks, end);
    this.#called = 0;
  }

  override hub(region: Region): Hub {
    return region === REGION ? this.#hub : this.#otherHubs;
  }

  #carry(way: Way, arrive: () => void, fail = (): void => {}): void {
    const caller = this.links.findIndex(({ fromOwner }) => fromOwner === way);
    if (this.#isOver) this.agenda.after(0, arrive);
    else if (this.links.some(({ toOwner }) => toOwner === way)) this.#post("Ask", this.#called, arrive, fail);
    else if (caller >= 0) this.#post("answer", caller, arrive, fail);
    else arrive();
  }

  #spread(news: readonly News[]): void {
    this.#parties.forEach((party, to) => {
      if (!(party instanceof Isolate)) return;
      const arrive = (): void => {
        if (party.alive) for (const one of news) party.hear(one);
      };
      if (this.#isOver) arrive();
      else this.#post("news", to, arrive);
    });
  }

  #post(kind: Message["kind"], to: number, arrive: () => void, fail?: () => void): void {
    const from = this.agenda.party as number;
    const way = from * this.#parties.length + to;
    const count = (this.#sent[way] as number) + 1;
    this.#sent[way] = count;
    if (!this.#isThere(to)) return;
    const message = {
      number: count * this.#sent.length + way,
      kind,
      from,
      to,
      arrive,
      ...(fail && { fail }),
    };
    this.#underWay = [...this.#underWay, message].sort((one, other) => one.number - other.number);
  }

  #isThere(party: number): boolean {
    const one = this.#parties[party];
    return !(one instanceof Isolate) || one.alive;
  }

  // ── What can happen ───────────────────────────────────────────────────────────────────────────

  /** @param noted the times to come that stand anywhere in the state; called only if they matter */
  events(noted: () => readonly number[]): readonly WorldEvent[] {
    if (this.#isOver) return [];
    const events: WorldEvent[] = [];
    const add = (action: Action, of: number, touches: number): void => {
      const fault = FAULT_OF[action];
      if (fault === undefined) events.push({ action, of, touches });
      else if (this.#left[fault] > 0) events.push({ action, of, touches: touches | BUDGET });
    };
    const { now, later } = this.agenda;
    const toCome = this.#script.requests.slice(this.requests.length);
    for (const { number, kind, from, to } of this.#underWay) {
      add("arrive", number, 1 << to);
      add("lose", number, 1 << to);
      // A call returns only once, so an answer has no copy.
      if (kind !== "answer") add("copy", number, 1 << to);
      if (kind === "answer") add("fail", number, 1 << to);
      if (kind !== "Ask") continue;
      if (this.#isThere(from)) add("fail", number, (1 << to) | (1 << from));
      for (const death of ["before", "written", "answered"] as const) add(death, number, 1 << to);
    }
    this.#parties.forEach((party, at) => {
      if (later[at]?.[0]?.at === now) add("wake", at, 1 << at);
      // The successor of an isolate is another isolate of the script.
      const mayEnd =
        party instanceof Owner
          ? party.current !== undefined
          : party.alive && !toCome.some(({ isolate }) => isolate === at);
      if (mayEnd) add("end", at, 1 << at);
    });
    if (toCome[0] !== undefined) add("request", this.requests.length, 1 << toCome[0].isolate);
    const isDue = events.some(({ action }) => action === "wake");
    const next = isDue ? undefined : this.#nextMoment(toCome.length > 0, noted);
    if (next !== undefined) add("pass", next, EVERYTHING);
    else if (!isDue && toCome.length === 0 && this.#underWay.length === 0) add("finish", 0, EVERYTHING);
    return events;
  }

  /** Undefined if time may not pass, or nothing changes any more. */
  #nextMoment(areRequestsToCome: boolean, noted: () => readonly number[]): number | undefined {
    const { now, later } = this.agenda;
    const underWay = this.#underWay;
    if (underWay.filter(({ lateSince }) => lateSince === undefined).length > this.#left.late)
      return undefined;
    const mayPause = this.requests.length > 0 && (this.#isPausing || this.#left.pause > 0);
    if (areRequestsToCome && !mayPause) return undefined;
    const moments = later.flatMap((timers) => timers[0]?.at ?? []);
    if (areRequestsToCome || underWay.length > 0) {
      const ends = this.rules.flatMap(({ window }) =>
        this.#decidedAt.flatMap((at) => [at + window, at + 2 * window]),
      );
      moments.push(...ends, ...noted());
      if (this.#script.edges === true) moments.push(...moments.map((at) => at - 1));
    }
    const next = Math.min(...moments.filter((at) => at > now));
    const lives = underWay.map(({ lateSince = now }) => lateSince + MESSAGE_LIFE_MAX);
    return next <= Math.min(this.#quietAt, ...lives) ? next : undefined;
  }

  /** By then everybody must have been forgotten, as in a trial of the simulator. */
  get #quietAt(): number {
    const longest = Math.max(...this.rules.map(({ window, blockFor = 0 }) => 5 * window + blockFor));
    return this.#stirredAt + longest + 2 * SWEEP_PAUSE;
  }

  // ── What happens ──────────────────────────────────────────────────────────────────────────────

  play(event: WorldEvent): void {
    const { agenda } = this;
    const fault = FAULT_OF[event.action];
    if (fault !== undefined) this.#left[fault] -= 1;
    this.#story.begin();
    try {
      this.#begin(event);
      do {
        agenda.atOnce.shift()?.();
        this.witness.stepped();
      } while (agenda.atOnce.length > 0 && this.violation === undefined);
    } catch (error) {
      // What the core asserts is an invariant, too.
      this.#checks.violations.push({
        checker: "assertion",
        text: messageOf(error),
        atMs: agenda.now - START,
      });
    }
    this.#story.end();
    const { party, later } = agenda;
    if (party !== undefined) later[party] = later[party]?.filter(({ run }) => !isSpent(run)) ?? [];
    [agenda.party, this.#death] = [undefined, undefined];
  }

  #begin({ action, of }: WorldEvent): void {
    if (action === "request") this.#request(of);
    else if (action === "wake") this.#wake(of);
    else if (action === "pass") this.#pass(of);
    else if (action === "end") this.#end(of);
    else if (action === "finish") this.#finish();
    else this.#deliver(action, this.#underWay.find(({ number }) => number === of) as Message);
  }

  #nameOf(party: number): string {
    const rule = this.rules[party - this.places.length];
    return this.places[party]?.code ?? (this.rules.length > 1 ? `owner of ${rule?.name}` : "owner");
  }

  #request(number: number): void {
    const { isolate, cost, rules } = this.#script.requests[number] as Script["requests"][number];
    const { agenda } = this;
    [agenda.party, this.#stirredAt, this.#isPausing] = [isolate, agenda.now, false];
    this.#story.say(() => `${this.#nameOf(isolate)} gets request ${number + 1}`);
    this.#decidedAt[number] = 0;
    const done = (): void => {
      this.#decidedAt[number] = agenda.now;
    };
    this.requests.push((this.#parties[isolate] as Isolate).request({ client: CLIENT, cost, rules }, done));
  }

  #deliver(action: Action, message: Message): void {
    const { kind, from, to, lateSince } = message;
    const { agenda } = this;
    if (action !== "copy") this.#underWay = this.#underWay.filter((other) => other !== message);
    if (lateSince !== undefined) this.#stirredAt = agenda.now;
    agenda.party = action === "fail" && kind === "Ask" ? from : to;
    if (action === "before" || action === "written" || action === "answered") this.#death = action;
    this.#story.message(action, () => [this.#nameOf(from), this.#nameOf(to)], kind, lateSince !== undefined);
    if (action === "fail") message.fail?.();
    else if (action !== "lose") message.arrive();
  }

  #wake(party: number): void {
    const { later, atOnce, now } = this.agenda;
    const timers = later[party] ?? [];
    this.agenda.party = party;
    this.#story.say(() => `${this.#nameOf(party)} wakes`);
    atOnce.push(...timers.filter(({ at }) => at <= now).map(({ run }) => run));
    later[party] = timers.filter(({ at }) => at > now);
  }

  #pass(until: number): void {
    const { now } = this.agenda;
    this.#checkRest();
    this.#left.late -= this.#underWay.filter(({ lateSince }) => lateSince === undefined).length;
    this.#underWay = this.#underWay.map((message) => ({ ...message, lateSince: message.lateSince ?? now }));
    if (!this.#isPausing && this.requests.length < this.#script.requests.length) this.#left.pause -= 1;
    this.#isPausing = true;
    this.agenda.now = until;
  }

  #checkRest(): void {
    const { now, later } = this.agenda;
    const isBusy = this.places.some((_, isolate) => later[isolate]?.some(({ at }) => at <= now + REST_MS));
    if (!isBusy && this.#underWay.length === 0) this.#checks.atRest();
  }

  #end(at: number): void {
    const party = this.#parties[at];
    this.#story.say(() => `${this.#nameOf(at)} ends`);
    if (party instanceof Owner && party.current !== undefined) party.end(party.current);
    if (!(party instanceof Isolate)) return;
    this.kill(party);
    this.agenda.later[at] = [];
    this.#underWay = this.#underWay.filter(({ to }) => to !== at);
    this.#gone = [...this.#gone, party, ...party.clients.records()];
  }

  /** Nothing is left to happen. With an encore the client comes back, and checkers try things themselves, in one order. */
  #finish(): void {
    this.#isOver = true;
    this.#checkRest();
    this.agenda.now = this.#quietAt;
    this.#story.say(() => "all is quiet");
    this.#checks.afterQuiet();
    const [isolate] = this.isolates;
    if (this.#script.encore !== true || isolate === undefined) return;
    this.#story.say(() => "the client comes back");
    this.#story.end();
    const rules = this.rules.map((_, index) => index);
    const request = isolate.request({ client: CLIENT, cost: 1, rules }, () => {});
    goOn(this, RETURN_MS);
    this.#checks.returned([request]);
  }
}
