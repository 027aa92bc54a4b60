/**
 * A simulated outage. The Worker's calls to Durable Objects fail at once, with an error that is not worth a retry, so
 * no test waits for a deadline.
 *
 * The hub connection and the calls between objects keep working. They decide no request, and their backoff would
 * outlast the outage.
 */
import type { ClientFlusher } from "../platform/test-hooks.ts";
import type { Client } from "../shared/isolate/clients/client.ts";
import { PROBE_OVERLOADED_MAX } from "../shared/retry-policy.ts";
import { epochMs } from "../shared/time.ts";

export class SimulatedOutage {
  /** The clients whose lease requests have failed. */
  readonly clients: Map<Client, ClientFlusher> = new Map();

  /** Throws if the outage affects this call of the Worker. */
  failCall(method: string, [url]: readonly unknown[]): void {
    if (method !== "fetch" || !String(url).startsWith("https://hub/watch?")) {
      throw new Error("startOutage() has made the Durable Objects unreachable");
    }
  }

  /** Ends each client's backoff by backdating its failure, and reports what was allowed during the outage. */
  recover(): void {
    const failedAt = epochMs(Date.now() - 2 * PROBE_OVERLOADED_MAX);
    for (const [client, flusher] of this.clients) {
      if (client.sender.cause !== undefined) {
        client.sender.markUnreachable("unreachable", failedAt, 0);
      }
      flusher.flush(client, { waitUntil: (work) => void work.catch(console.error) });
    }
  }
}
