/**
 * Notices when the clients of a log are those of a proxy. A rule that counts by address would then seem to deny nearly
 * everybody, and no line shows why.
 */
import { isCloudflare, isPrivate } from "./address.ts";
import { CLIENTS_LOOKED_AT } from "./bounds.ts";
import type { LogEntry } from "./entry.ts";

/** So few addresses are a proxy's, where nearly all requests come from them. */
const FEW = 4;
const NEARLY_ALL = 0.95;
/** Fewer requests say nothing: one person may have tried out a site. */
const REQUESTS_MIN = 50;

export class ProxyWatch {
  readonly #requests = new Map<string, number>();
  #seen = 0;

  /** The requests at the start of a log are enough. */
  see({ client }: LogEntry): void {
    if (this.#seen >= CLIENTS_LOOKED_AT) return;
    this.#seen++;
    this.#requests.set(client, (this.#requests.get(client) ?? 0) + 1);
  }

  /** What to tell whoever reads the result. */
  warnings(): readonly string[] {
    if (this.#seen === 0) return [];
    const clients = [...this.#requests].sort(([, a], [, b]) => b - a);
    const share = (counted: readonly (readonly [string, number])[]): number =>
      counted.reduce((sum, [, count]) => sum + count, 0) / this.#seen;
    const ofCloudflare = share(clients.filter(([client]) => isCloudflare(client)));
    if (ofCloudflare > 0.5)
      return [`${percent(ofCloudflare)} of the requests come from Cloudflare's own addresses. ${ADVICE}`];
    const few = clients.slice(0, FEW);
    if (this.#seen < REQUESTS_MIN || share(few) < NEARLY_ALL) return [];
    const most = few.filter(([, count]) => count >= this.#seen / 100);
    const names = most.map(([client]) => client).join(", ");
    const kind = most.every(([client]) => isPrivate(client))
      ? ", private addresses as of a proxy"
      : ", maybe a proxy";
    return [`${percent(share(few))} of the requests come from ${names}${kind}. ${ADVICE}`];
  }
}

const ADVICE =
  "If the log names the clients in another field, --client FIELD reads that one, such as x-forwarded-for; of a line in " +
  "the common format it reads the first address or the last field in quotes: --client first, --client last.";

const percent = (share: number): string => `${Math.floor(share * 100)} %`;
