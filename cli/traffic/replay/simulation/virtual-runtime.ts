/**
 * The runtime layer around an isolate's pure core, in virtual time. It suspends waiting requests, and sends
 * lease requests when they are due. It only executes what the core decides. `worker/engine/pipeline.ts` does the same
 * in a Worker.
 */
import { applyAnnouncement } from "../../../../shared/isolate/announcements.ts";
import type { Client } from "../../../../shared/isolate/clients/client.ts";
import { ClientStore, type ClientStoreOptions } from "../../../../shared/isolate/clients/clients.ts";
import type { Decision } from "../../../../shared/isolate/decision.ts";
import type {
  AttemptOutcome,
  SenderContext,
  SentLeaseRequest,
} from "../../../../shared/isolate/leases/sender.ts";
import { RequestDecider, type WaitingRequest } from "../../../../shared/isolate/request-decider.ts";
import type { Announcement } from "../../../../shared/protocol/messages.ts";
import { between, type EpochMs } from "../../../../shared/time.ts";
import { once, type VirtualScheduler } from "./scheduler.ts";

/** The request context that sends a client's lease requests. */
interface SendContext extends SenderContext {
  /** Called when an attempt has ended. */
  resume: () => void;
}

export abstract class VirtualRuntime {
  readonly clients: ClientStore;
  /** False once the isolate has been evicted. None of its callbacks has an effect after that. */
  alive = true;
  protected readonly requests: RequestDecider;
  readonly #scheduler: VirtualScheduler;

  constructor(scheduler: VirtualScheduler, options: ClientStoreOptions) {
    this.#scheduler = scheduler;
    this.clients = new ClientStore(options);
    this.requests = new RequestDecider(this.clients, { enforce: true });
  }

  abstract now(): EpochMs;

  /** Returns jitter in [0, 1), which keeps many isolates from acting at the same moment. */
  protected abstract jitter(): number;

  /** Delivers a lease request to its owner. `end` receives the outcome, and might never be called. */
  protected abstract deliver(
    client: Client,
    call: SentLeaseRequest,
    end: (outcome: AttemptOutcome) => void,
  ): void;

  hear(announcement: Announcement): void {
    const client = applyAnnouncement(this.clients, announcement, this.now(), this.jitter());
    if (client !== undefined) {
      this.flush(client);
    }
  }

  /** Sends the lease requests that are due for a client. */
  flush(client: Client): void {
    this.#sendIfNeeded(client, { since: this.now(), resume: () => {} });
  }

  /**
   * Suspends a request until it is woken or its deadline passes, then passes the new outcome to `onOutcome`.
   */
  protected wait(waiting: WaitingRequest, onOutcome: (outcome: Decision | WaitingRequest) => void): void {
    const resume = once(() => {
      if (this.alive) {
        onOutcome(this.requests.resume(waiting, this.now(), this.jitter()));
      }
    });
    waiting.waiter.wake = () => this.#scheduler.after(0, resume);
    this.#scheduler.after(
      waiting.waiter.state === "waiting" ? between(this.now(), waiting.until) : 0,
      resume,
    );
    for (const client of waiting.due) {
      this.flush(client);
    }
  }

  #sendIfNeeded(client: Client, context: SendContext): void {
    if (this.alive && client.sender.isNeeded(this.now())) {
      this.#run(client, context);
    }
  }

  #run(client: Client, context: SendContext): void {
    if (!this.alive) {
      return;
    }
    for (;;) {
      const step = client.sender.next(context, this.now(), this.jitter());
      if (step.kind === "send") {
        this.#send(client, step.call, context);
        continue;
      }
      // A reply that arrives after the deadline is still used, and may leave usage to report.
      if (step.kind === "done") {
        context.resume = () => this.#sendIfNeeded(client, context);
      } else {
        context.resume = once(() => this.#run(client, context));
        this.#scheduler.after(between(this.now(), step.until), context.resume);
      }
      return;
    }
  }

  #send(client: Client, call: SentLeaseRequest, context: SendContext): void {
    this.deliver(client, call, (outcome) => {
      client.sender.onAttemptEnd(call, outcome, this.now(), this.jitter());
      this.#scheduler.after(0, () => context.resume());
    });
  }
}
