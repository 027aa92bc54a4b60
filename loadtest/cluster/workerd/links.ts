/**
 * The links of the cluster and their faults. They are module state of the core service, whose isolate also runs all
 * Durable Objects. A fault therefore applies to every call immediately, and outlives an aborted object.
 */
import type { LinkName, NextCall } from "../fault.ts";

/** How often a lost call checks whether its link is restored. */
const RESTORE_POLL_MS = 20;
/**
 * workerd truncates a wait to whole milliseconds, and then takes 1.3 to 1.6 ms longer (measured with 2 and 5 ms).
 * Without this correction, a round trip of 5 ms takes 7 ms.
 */
const TIMER_OVERHEAD_MS = 1.4;

/** One POP's link to the owners, or to its hub. */
export class Link {
  cut = false;
  /** The number of cuts so far. It reveals a link that was cut and then restored. */
  cuts = 0;
  /** Added to each direction. */
  delayMs = 0;
  /** The fault that the next call gets. */
  #next: NextCall | undefined;
  readonly name: string;

  constructor(name: string) {
    this.name = name;
  }

  break(): void {
    if (this.cut) {
      return;
    }
    this.cut = true;
    this.cuts += 1;
  }

  restore(): void {
    this.cut = false;
    this.delayMs = 0;
    this.#next = undefined;
  }

  arm(next: NextCall): void {
    this.#next = next;
  }

  /** Runs at the start of a call. Returns the fault for that call, if there is one, and clears it. */
  disarm(): NextCall | undefined {
    const next = this.#next;
    this.#next = undefined;
    return next;
  }
}

const links = new Map<string, Link>();

/** Returns the link with this name. A new link has no faults. */
export function getLink([pop, end]: LinkName): Link {
  const name = `${pop}–${end}`;
  const known = links.get(name);
  if (known !== undefined) {
    return known;
  }
  const link = new Link(name);
  links.set(name, link);
  return link;
}

/** Restores every link, and removes all added delays. */
export function restoreAll(): void {
  for (const link of links.values()) {
    link.restore();
  }
}

/** A lost call fails with this error once the link is restored. */
export class LinkError extends Error {
  constructor(link: Link) {
    super(`the link ${link.name} was cut`);
    this.name = "LinkError";
  }
}

/**
 * One request and its reply over a link. It is lost if the link was cut at any time during the exchange, even if the
 * link has been restored since. A lost message is never delivered late.
 */
export class Exchange {
  readonly #link: Link;
  readonly #cutsBefore: number;
  readonly #cutFromStart: boolean;

  constructor(link: Link) {
    this.#link = link;
    this.#cutsBefore = link.cuts;
    this.#cutFromStart = link.cut;
  }

  get lost(): boolean {
    return this.#cutFromStart || this.#link.cuts !== this.#cutsBefore;
  }

  /** Waits for the one-way latency, plus any injected delay. */
  async travel(oneWayMs: number): Promise<void> {
    const ms = oneWayMs + this.#link.delayMs;
    if (ms > 0) {
      await scheduler.wait(Math.max(0, Math.round(ms - TIMER_OVERHEAD_MS)));
    }
  }

  /** Like `travel`, but a lost call hangs until the link is restored, and then fails with `LinkError`. */
  async travelOrHang(oneWayMs: number): Promise<void> {
    await this.travel(oneWayMs);
    if (!this.lost) {
      return;
    }
    await waitUntilRestored(this.#link);
    throw new LinkError(this.#link);
  }
}

/**
 * Resolves once the link is restored. It polls, because workerd does not let the request that restores the link
 * resolve another request's promise.
 */
export async function waitUntilRestored(link: Link): Promise<void> {
  while (link.cut) {
    await scheduler.wait(RESTORE_POLL_MS);
  }
}
