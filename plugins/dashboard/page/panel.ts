/** The control panel of the local cluster: test traffic, fault injection and the demo. */
import { formatKey } from "../../../shared/keys/display.ts";
import type { Cluster } from "./cluster.ts";
import type { DemoRule, ExampleRequest, SendTrafficResult } from "./cluster-info.ts";
import { type DemoProgress, playDemo } from "./demo.ts";
import { byId, html, setText } from "./dom.ts";
import type { SelectedClient } from "./selected-client.ts";

const BURST = 20;
const BURST_PER_SECOND = 20;
/** A flash crowd: this many clients at each POP, each with several requests, within seconds. */
const CROWD_CLIENTS = 25;
const CROWD_REQUESTS_EACH = 8;
const CROWD_PER_SECOND = 40;
/** The demo's delays in ms, and the seconds that a client's window must last for the whole demo. */
const PACES = {
  calm: { caption: 3_600, request: 900, seconds: 45 },
  quick: { caption: 250, request: 120, seconds: 25 },
} as const;

export interface SandboxPanelOptions {
  readonly cluster: Cluster;
  select(client: SelectedClient): void;
  getSelected(): SelectedClient | undefined;
}

export class SandboxPanel {
  readonly #options: SandboxPanelOptions;
  readonly #cluster: Cluster;
  readonly #cuts = new Set<string>();
  readonly #ip = byId("ip", HTMLInputElement);
  readonly #target = byId("target", HTMLSelectElement);
  readonly #play = byId("play", HTMLButtonElement);
  #playing: AbortController | undefined;

  constructor(options: SandboxPanelOptions) {
    this.#options = options;
    this.#cluster = options.cluster;
    byId("panel", HTMLElement).hidden = false;
    const { pops, targets } = this.#cluster.info;
    this.#target.append(
      ...targets.map(({ rule, method, path }, index) =>
        html("option", { value: String(index) }, `${method} ${path} (${rule})`),
      ),
    );
    for (const id of ["burst-pop", "cut-pop"])
      byId(id, HTMLSelectElement).append(
        ...pops.map(({ name, city }) => html("option", { value: name }, `${name}, ${city}`)),
      );
    this.#wireTraffic();
    this.#wireFaults();
    this.#wireDemo();
  }

  /** Uses the selected client for the next requests, if its rule counts by IP address. */
  onSelected({ rule, key }: SelectedClient): void {
    const ip = /^ip=([\d.]+)$/.exec(key)?.[1];
    const target = this.#cluster.info.targets.findIndex((known) => known.rule === rule && known.isByAddress);
    if (ip === undefined || target === -1) return;
    this.#ip.value = ip;
    this.#target.value = String(target);
  }

  /** Sends one request from the current client to a POP. */
  sendOne(pop: string): void {
    void this.#runAction("sent", async () => {
      const result = await this.#cluster.send({ pop, ...this.#buildRequest() });
      const [decision = "unlimited"] = Object.keys(result.decisions);
      return `${pop}: ${result.admitted > 0 ? "admitted" : "denied"} (${DECISION_LABELS[decision] ?? decision}).`;
    });
  }

  #buildRequest(): { readonly ip: string; readonly method: string; readonly path: string } {
    const { method = "GET", path = "/" } = this.#getTarget() ?? {};
    return { ip: this.#ip.value.trim(), method, path };
  }

  #getTarget(): ExampleRequest | undefined {
    return this.#cluster.info.targets[Number(this.#target.value)];
  }

  /** Selects the current client, unless it is selected already. */
  #selectCurrentClient(): void {
    const target = this.#getTarget();
    if (target?.isByAddress !== true) return;
    const [key, selected] = [`ip=${this.#ip.value.trim()}`, this.#options.getSelected()];
    if (selected?.key === key && selected.rule === target.rule) return;
    this.#options.select({ rule: target.rule, key, hash: null });
  }

  async #runAction(outputId: "sent" | "faults", action: () => Promise<string>): Promise<void> {
    const element = byId(outputId, HTMLElement);
    try {
      if (outputId === "sent") this.#selectCurrentClient();
      const text = await action();
      element.classList.remove("is-problem");
      setText(element, text);
    } catch (error) {
      element.classList.add("is-problem");
      setText(element, error instanceof Error ? error.message : String(error));
    }
  }

  #wireTraffic(): void {
    byId("burst", HTMLButtonElement).addEventListener("click", () => {
      const pop = byId("burst-pop", HTMLSelectElement).value;
      const request = { pop, ...this.#buildRequest(), count: BURST, perSecond: BURST_PER_SECOND };
      void this.#runAction(
        "sent",
        async () => `${pop}: ${summarizeResults([await this.#cluster.send(request)])}`,
      );
    });
    byId("crowd", HTMLButtonElement).addEventListener("click", () => {
      void this.#runAction("sent", async () => {
        setText(byId("sent", HTMLElement), "A crowd arrives at every POP …");
        const crowds = this.#cluster.info.pops.map(({ name: pop }) =>
          this.#cluster.send({
            pop,
            ...this.#buildRequest(),
            clients: CROWD_CLIENTS,
            count: CROWD_CLIENTS * CROWD_REQUESTS_EACH,
            perSecond: CROWD_PER_SECOND,
          }),
        );
        return `${CROWD_CLIENTS} clients everywhere: ${summarizeResults(await Promise.all(crowds))}`;
      });
    });
  }

  #wireFaults(): void {
    const on = (id: string, action: () => Promise<string>): void =>
      byId(id, HTMLButtonElement).addEventListener("click", () => void this.#runAction("faults", action));
    on("cut", async () => {
      const [pop, end] = [byId("cut-pop", HTMLSelectElement).value, byId("cut-end", HTMLSelectElement)];
      await this.#cluster.fault({ cut: [pop, end.value] });
      this.#cuts.add(`${pop} to ${end.selectedOptions[0]?.text}`);
      return `Cut: ${[...this.#cuts].join("; ")}.`;
    });
    on("kill", async () => {
      const selected = this.#options.getSelected();
      if (selected === undefined)
        throw new Error("Choose a client first: its owner is the one to be killed.");
      await this.#cluster.fault({ kill: "owner", rule: selected.rule, key: selected.key });
      return `Killed the owner of ${formatKey(selected.key)}. The next request meets its next incarnation, which forgot no grant.`;
    });
    on("mend", async () => {
      await this.#cluster.fault({ heal: true });
      this.#cuts.clear();
      return "Nothing is broken.";
    });
  }

  #wireDemo(): void {
    const { slide: demoRule } = this.#cluster.info;
    const note = byId("play-why", HTMLElement);
    if (typeof demoRule === "string") {
      this.#play.disabled = true;
      note.hidden = false;
      setText(note, demoRule);
      return;
    }
    this.#play.addEventListener("click", () => {
      if (this.#playing !== undefined) this.#playing.abort();
      else void this.#runDemo(demoRule);
    });
  }

  async #runDemo(rule: DemoRule): Promise<void> {
    const controller = new AbortController();
    this.#playing = controller;
    setText(this.#play, "Stop");
    const caption = byId("caption", HTMLElement);
    caption.hidden = false;
    caption.dataset.done = "no";
    const isAnimated = !matchMedia("(prefers-reduced-motion: reduce)").matches;
    // Scrolls only as far as necessary, because the map should stay visible.
    caption.scrollIntoView({ block: "nearest", behavior: isAnimated ? "smooth" : "auto" });
    const pace = PACES[byId("pace", HTMLSelectElement).value === "quick" ? "quick" : "calm"];
    const toKey = (ip: string): string => `ip=${ip}`;
    try {
      await playDemo({
        rule,
        pops: this.#cluster.info.pops.map(({ name }) => name),
        seconds: pace.seconds,
        createFreshIp: randomTestIp,
        select: (ip) => this.#options.select({ rule: rule.rule, key: toKey(ip), hash: null }),
        send: (pop, ip) => {
          controller.signal.throwIfAborted();
          return this.#cluster.send({ pop, ip, path: rule.path, method: rule.method });
        },
        fetchClaimState: (ip) => this.#cluster.fetchClaimState(rule.rule, toKey(ip)),
        wake: () => this.#cluster.wake(),
        showCaption,
        showProgress,
        pause: (length) => sleep(pace[length], controller.signal),
        waitASecond: () => sleep(1_000, controller.signal),
      });
      caption.dataset.done = "yes";
    } catch (error) {
      caption.dataset.done = "failed";
      showCaption(
        0,
        controller.signal.aborted ? "Stopped." : error instanceof Error ? error.message : String(error),
      );
    } finally {
      this.#playing = undefined;
      setText(this.#play, "Play the slide");
    }
  }
}

const DECISION_LABELS: Readonly<Record<string, string>> = {
  credit: "by credit: nobody was asked",
  owner: "the owner was asked",
  blocked: "the POP knew: nobody was asked",
  degraded: "the owner was not reached in time",
  unlimited: "no rule covers it",
};

function summarizeResults(results: readonly SendTrafficResult[]): string {
  const admitted = results.reduce((sum, result) => sum + result.admitted, 0);
  const denied = results.reduce((sum, result) => sum + result.denied, 0);
  return `${admitted} admitted, ${denied} denied.`;
}

function showCaption(step: 0 | 1 | 2 | 3, text: string): void {
  setText(byId("caption-text", HTMLElement), text);
  for (const [index, item] of [...byId("steps", HTMLElement).children].entries()) {
    if (index + 1 === step) item.setAttribute("aria-current", "step");
    else item.removeAttribute("aria-current");
  }
}

function showProgress({ admitted, limit, blockedAt }: DemoProgress): void {
  const blocked = blockedAt.length === 0 ? "" : ` · blocked at ${blockedAt.join(", ")}`;
  setText(byId("caption-tally", HTMLElement), `${admitted} of ${limit} admitted${blocked}`);
}

/** Returns a random IP address in 198.18.0.0/15, which is reserved for tests (RFC 2544). */
function randomTestIp(): string {
  const [a = 0, b = 0, c = 0] = crypto.getRandomValues(new Uint8Array(3));
  return `198.${18 + (a & 1)}.${b}.${c}`;
}

const sleep = (ms: number, signal: AbortSignal): Promise<void> =>
  new Promise((resolve, reject) => {
    const timer = setTimeout(resolve, ms);
    const stop = (): void => {
      clearTimeout(timer);
      reject(new Error("stopped"));
    };
    signal.addEventListener("abort", stop, { once: true });
  });
