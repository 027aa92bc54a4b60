/**
 * Plays the demo that explains the design, with a new client in the local cluster:
 *
 *   1  Requests go to two POPs and stay below the threshold at each, so they are counted locally.
 *   2  The request that reaches the threshold claims the client.
 *   3  From then on all POPs contact the owner, so the limit and the block apply everywhere.
 */
import type { DemoRule, SendTrafficResult } from "./cluster-info.ts";

/** The dashboard functions that the demo uses. */
export interface DemoControls {
  readonly rule: DemoRule;
  /** The POPs in order, at least two. */
  readonly pops: readonly string[];
  /** The minimum time that must remain in the client's window at the start. */
  readonly seconds: number;
  /** Returns an IP address that has not been used. */
  createFreshIp(): string;
  /** Selects the client on the page. */
  select(ip: string): void;
  /** Sends one request from the client to a POP. */
  send(pop: string, ip: string): Promise<SendTrafficResult>;
  /** Returns the POPs that know about the claim, and the owner's count. */
  fetchClaimState(ip: string): Promise<{ readonly claimedAt: readonly string[]; readonly count: number }>;
  /** Makes every POP connect to its hub, because a POP without requests receives no announcements. */
  wake(): Promise<void>;
  showCaption(step: 0 | 1 | 2 | 3, text: string): void;
  showProgress(showProgress: DemoProgress): void;
  /** Waits long enough for the user to read a caption or see a request. Rejects if the demo is stopped. */
  pause(length: "caption" | "request"): Promise<void>;
  /** Waits one second, unless the demo is stopped. */
  waitASecond(): Promise<void>;
}

export interface DemoProgress {
  readonly admitted: number;
  readonly limit: number;
  readonly blockedAt: readonly string[];
}

/** The maximum number of IP addresses to try in search of one whose window lasts long enough. */
const IP_ATTEMPTS_MAX = 400;
/** The maximum number of checks, one per second, for whether all POPs know about the claim. */
const POLLS_MAX = 20;
/** The maximum number of requests to send to a POP until it rejects one without contacting the owner. */
const TRIES_MAX = 12;

/** Runs the demo. Returns the result, or rejects with a message for the user. */
export async function playDemo(controls: DemoControls): Promise<DemoProgress> {
  const { rule, pops } = controls;
  const [first = "", second = ""] = pops;
  const belowThreshold = rule.threshold - 1;
  let admitted = 0;
  const blockedAt: string[] = [];
  const getProgress = (): DemoProgress => ({ admitted, limit: rule.limit, blockedAt });
  const sendRequest = async (ip: string, pop: string): Promise<SendTrafficResult> => {
    const result = await controls.send(pop, ip);
    // The request was decided without the owner, so the demo would be misleading.
    if (result.decisions.degraded)
      throw new Error(`the owner was not reached in time from ${pop}; is a link cut?`);
    admitted += result.admitted;
    if (result.decisions.blocked && !blockedAt.includes(pop)) blockedAt.push(pop);
    controls.showProgress(getProgress());
    return result;
  };

  controls.showCaption(0, "A client that nobody has seen. Each POP counts for itself.");
  controls.showProgress(getProgress());
  const atSecond = Math.min(belowThreshold, 2);
  await controls.wake();
  const { ip } = await findFreshClient(controls, first, () => (admitted += 1));
  controls.select(ip);
  controls.showProgress(getProgress());
  const local = belowThreshold + atSecond;
  controls.showCaption(
    1,
    `Requests 1–${local}, spread over ${first} and ${second}, reach no threshold. Each is counted where it arrives, and nobody waits.`,
  );
  await controls.pause("caption");
  for (let index = 1; index < Math.max(belowThreshold, atSecond + 1); index += 1) {
    if (index <= atSecond) await withPause(controls, () => sendRequest(ip, second));
    if (index < belowThreshold) await withPause(controls, () => sendRequest(ip, first));
  }
  if (belowThreshold <= atSecond) await withPause(controls, () => sendRequest(ip, second));
  await controls.pause("caption");

  controls.showCaption(
    2,
    `The ${formatOrdinal(rule.threshold)} request to arrive at ${first} claims the client: the owner of its one count is at ${first}.`,
  );
  await controls.pause("request");
  await sendRequest(ip, first);
  await controls.pause("caption");
  await waitForClaim(controls, ip, local + 1);

  controls.showCaption(
    3,
    `Later requests to any POP are forwarded to the owner. ${rule.limit} are admitted in all, wherever they arrive.`,
  );
  await controls.pause("caption");
  const rotation = [...pops.toReversed()];
  for (let index = 0; admitted < rule.limit && index < rule.limit + pops.length; index += 1) {
    const pop = rotation[index % rotation.length] ?? first;
    await withPause(controls, () => sendRequest(ip, pop));
  }
  controls.showCaption(
    3,
    `${admitted} are admitted. The next one is denied, and the block applies at every POP at the same moment.`,
  );
  await controls.pause("request");
  for (const pop of rotation) {
    for (let tries = 0; !blockedAt.includes(pop) && tries < TRIES_MAX; tries += 1)
      await withPause(controls, () => sendRequest(ip, pop));
  }
  controls.showCaption(
    3,
    `${admitted} of ${rule.limit} admitted, over ${pops.length} POPs; ${blockedAt.length} of them now deny by themselves, without asking anybody.`,
  );
  return getProgress();
}

/**
 * Finds a client whose window has just begun, and sends its first request. Each key's windows begin at a
 * different time.
 */
async function findFreshClient(
  controls: DemoControls,
  pop: string,
  onAdmitted: () => void,
): Promise<{ readonly ip: string }> {
  for (let tried = 0; tried < IP_ATTEMPTS_MAX; tried += 1) {
    const ip = controls.createFreshIp();
    const result = await controls.send(pop, ip);
    if (result.admitted === 0 || (result.resetSeconds[controls.rule.rule] ?? 0) < controls.seconds) continue;
    onAdmitted();
    return { ip };
  }
  throw new Error("no client was found whose window lasts long enough; try again");
}

async function waitForClaim(controls: DemoControls, ip: string, count: number): Promise<void> {
  for (let poll = 0; poll < POLLS_MAX; poll += 1) {
    const claimState = await controls.fetchClaimState(ip);
    if (claimState.count >= count && controls.pops.every((pop) => claimState.claimedAt.includes(pop))) return;
    await controls.wake();
    await controls.waitASecond();
  }
  throw new Error("the claim has not reached every POP; is a link cut?");
}

async function withPause<T>(controls: DemoControls, action: () => Promise<T>): Promise<T> {
  const result = await action();
  await controls.pause("request");
  return result;
}

const formatOrdinal = (number: number): string => `${number}${["th", "st", "nd", "rd"][number] ?? "th"}`;
