/**
 * Checks a history against the guarantees that docs/concepts/accuracy.md publishes. It shares no code with the limiter.
 *
 * A request takes effect at an unknown moment between its start and its response, and a request without a response may
 * or may not have counted. Each check resolves that doubt in the limiter's favor. A slow machine can therefore hide a
 * violation. It can also cause a real false rejection, if an isolate returns a revoked lease too late.
 */
import {
  type Call,
  type ClientHistory,
  type Disruption,
  formatTime,
  type History,
  isAllowed,
  isFallback,
} from "./history.ts";

/** The shortest timeout of a call to an owner. */
const DEADLINE_MIN_MS = 200;
/** The longest default timeout of a call to an owner, including the time to revoke leases. */
const DEADLINE_MAX_MS = 1_600;
/** How soon a ban reaches a connected isolate. */
const BAN_DELAY_MS = 1_000;
/** An isolate that ends can lose the usage that it saw in this time. */
const USAGE_AT_RISK_MS = 10_000;
/** `Retry-After` may be too long by its rounding, and by the time that the owner's message was under way. */
const RETRY_TOLERANCE_MS = 4_000;

/** Returns a description of the first violation. */
type Check = (client: ClientHistory, disruptions: readonly Disruption[]) => string | undefined;

/** Returns the times, in order, at which something suggests that an isolate or an owner was lost or cut off. */
const listTroubleTimes = ({ calls }: ClientHistory, disruptions: readonly Disruption[]): readonly number[] =>
  [
    ...disruptions.map(({ at }) => at),
    ...calls
      .filter((call) => isFallback(call) || call.outcome === "unknown")
      .flatMap(({ sentAt, receivedAt }) => [sentAt, receivedAt]),
  ].sort((a, b) => a - b);

const isDisturbed = (client: ClientHistory, disruptions: readonly Disruption[], time: number): boolean =>
  listTroubleTimes(client, disruptions).some((at) => at <= time);

/**
 * Returns the latest time from which an allowed request may count. If its isolate has decided it, the owner learns its
 * age from a report, so it counts later by the time that the report was under way. That can be a whole outage.
 */
function getLatestCountedAt(call: Call, troubleTimes: readonly number[], windowMs: number): number {
  if (call.source === "owner") {
    return call.receivedAt;
  }
  const outageEnd = troubleTimes.reduce(
    (end, at) => (at > end && at < end + windowMs ? at : end),
    call.receivedAt,
  );
  return outageEnd + DEADLINE_MAX_MS;
}

const countIsolates = (calls: readonly Call[]): number => new Set(calls.map(({ isolate }) => isolate)).size;

/** Returns the largest group of these calls that certainly took effect within one window. */
export function findFullestWindow(calls: readonly Call[], windowMs: number): readonly Call[] {
  return calls
    .map((first) =>
      calls.filter(
        ({ sentAt, receivedAt }) => sentAt >= first.sentAt && receivedAt < first.sentAt + windowMs,
      ),
    )
    .reduce((fullest, group) => (group.length > fullest.length ? group : fullest), []);
}

/** Apart from the decisions of `on_failure`, a window has at most L + (k − 1) × A allowed requests. */
const checkOvershoot: Check = ({ calls, guarantee: { limit, windowMs, localAllowance } }) => {
  const regular = calls.filter((call) => isAllowed(call) && !isFallback(call));
  const fullest = findFullestWindow(regular, windowMs);
  const bound = limit + (countIsolates(calls) - 1) * localAllowance;
  if (fullest.length <= bound) {
    return undefined;
  }
  return `${fullest.length} requests were allowed in the window from ${formatTime(fullest[0]?.sentAt ?? 0)}, and the bound is ${bound}`;
};

/** Without its owner, an isolate allows nothing if the rule fails closed, and at most the limit if it counts locally. */
const checkOutage: Check = ({ calls, guarantee: { limit, windowMs, onFailure } }) => {
  const bound = { closed: 0, local: limit, open: Infinity }[onFailure];
  const fallbacks = calls.filter((call) => isAllowed(call) && isFallback(call));
  for (const isolate of new Set(fallbacks.map((call) => call.isolate))) {
    const own = fallbacks.filter((call) => call.isolate === isolate);
    const { length } = findFullestWindow(own, windowMs);
    if (length > bound) {
      return `${isolate} allowed ${length} requests without the owner, and the bound is ${bound}`;
    }
  }
  return undefined;
};

/**
 * Returns the calls that the client did not see succeed, but that the owner may have counted because its reply was
 * lost. An isolate that already knows of an outage decides at once and asks no owner, so such calls are left out.
 */
function findUnconfirmed(calls: readonly Call[]): readonly Call[] {
  const wasKnownOutage = (call: Call): boolean =>
    call.receivedAt - call.sentAt < DEADLINE_MIN_MS &&
    calls
      .filter(({ isolate, receivedAt }) => isolate === call.isolate && receivedAt <= call.sentAt)
      .sort((a, b) => a.receivedAt - b.receivedAt)
      .slice(-1)
      .some(isFallback);
  return calls.filter(
    (call) => call.outcome === "unknown" || (isFallback(call) && !isAllowed(call) && !wasKnownOutage(call)),
  );
}

/** Returns a function that gives the most quota that can be in use at `time`, as far as `rejection` could know. */
function createUsageBound(
  client: ClientHistory,
  disruptions: readonly Disruption[],
): (rejection: Call, time: number) => number {
  const { windowMs, leasesMax } = client.guarantee;
  const troubleTimes = listTroubleTimes(client, disruptions);
  const allowed = client.calls
    .filter(isAllowed)
    .map((call) => ({ ...call, expiresAt: getLatestCountedAt(call, troubleTimes, windowMs) + windowMs }));
  const unconfirmed = findUnconfirmed(client.calls);
  return (rejection, time) => {
    const isEarlier = ({ sentAt }: Call): boolean => sentAt <= rejection.receivedAt;
    return (
      allowed.filter((call) => isEarlier(call) && call.expiresAt >= time).length +
      // A delayed call can reach the owner at any later time.
      unconfirmed.filter(isEarlier).length +
      (isDisturbed(client, disruptions, rejection.receivedAt) ? leasesMax : 0)
    );
  };
}

/** Returns the rejections that no ban can explain. */
const findLimitRejections = ({ calls, bans }: ClientHistory): readonly Call[] =>
  calls.filter(
    (call) =>
      call.outcome === "rejected" &&
      !bans.some(
        ({ sentAt, receivedAt, seconds, isConfirmed }) =>
          call.receivedAt >= sentAt && (!isConfirmed || call.sentAt <= receivedAt + seconds * 1_000),
      ),
  );

/** A client is rejected only if its limit may be used up. */
const checkFalseRejections: Check = (client, disruptions) => {
  const getUsageBound = createUsageBound(client, disruptions);
  for (const call of findLimitRejections(client)) {
    const used = getUsageBound(call, call.sentAt);
    if (used < client.guarantee.limit) {
      return `the request at ${formatTime(call.sentAt)} was rejected with at most ${used} of ${client.guarantee.limit} in use`;
    }
  }
  return undefined;
};

/** In normal operation, `Retry-After` does not make a client wait much longer than its quota needs to return. */
const checkRetryNotLate: Check = (client, disruptions) => {
  const getUsageBound = createUsageBound(client, disruptions);
  const late = findLimitRejections(client).find(
    (call) =>
      !isDisturbed(client, disruptions, call.receivedAt) &&
      getUsageBound(call, call.sentAt) >= client.guarantee.limit &&
      getUsageBound(call, call.sentAt + (call.retryAfter ?? 0) * 1_000 - RETRY_TOLERANCE_MS) <
        client.guarantee.limit,
  );
  return (
    late &&
    `the request at ${formatTime(late.sentAt)} was told to wait ${late.retryAfter} s, which is too long`
  );
};

/**
 * A client that sends nothing until `Retry-After` has passed is then allowed. This is promised only if the owner knows
 * of all earlier requests, so under an exact rule, and without a call that may still be on its way.
 */
const checkRetryNotEarly: Check = (client, disruptions) => {
  const { calls, guarantee } = client;
  if (guarantee.localAllowance > 0) {
    return undefined;
  }
  const rejections = findLimitRejections(client);
  const unreported = [
    ...findUnconfirmed(calls),
    ...calls.filter((call) => isAllowed(call) && isFallback(call)),
  ];
  for (const first of rejections) {
    const [retry] = calls
      .filter((call) => call !== first && call.receivedAt > first.sentAt)
      .sort((a, b) => a.sentAt - b.sentAt);
    if (retry === undefined || !rejections.includes(retry)) {
      continue;
    }
    if (retry.sentAt < first.receivedAt + (first.retryAfter ?? 0) * 1_000) {
      continue;
    }
    if (guarantee.leasesMax > 0 && isDisturbed(client, disruptions, retry.receivedAt)) {
      continue;
    }
    if (unreported.some((call) => call.sentAt <= retry.receivedAt)) {
      continue;
    }
    return `the request at ${formatTime(first.sentAt)} was told to wait ${first.retryAfter ?? 0} s, but its retry was rejected too`;
  }
  return undefined;
};

/** A banned client gets at most the local allowances, and the leases that a fault has kept the owner from revoking. */
const checkBans: Check = (client, disruptions) => {
  const { localAllowance, leasesMax, windowMs } = client.guarantee;
  for (const ban of client.bans.filter(({ isConfirmed }) => isConfirmed)) {
    const [from, to] = [ban.receivedAt + BAN_DELAY_MS, ban.sentAt + ban.seconds * 1_000];
    const during = client.calls.filter(({ sentAt, receivedAt }) => sentAt >= from && receivedAt < to);
    const regular = during.filter((call) => isAllowed(call) && !isFallback(call));
    const { length } = findFullestWindow(regular, windowMs);
    const bound =
      countIsolates(during) * localAllowance + (isDisturbed(client, disruptions, from) ? leasesMax : 0);
    if (length > bound) {
      return `${length} requests were allowed after the ban at ${formatTime(ban.sentAt)}, and the bound is ${bound}`;
    }
  }
  return undefined;
};

/**
 * The recorded usage equals the allowed requests. An isolate that ends may lose its last seconds, and more if an
 * earlier fault may have kept it from delivering them.
 */
const checkUsage: Check = ({ calls, recordedUsage }, disruptions) => {
  if (recordedUsage === undefined) {
    return undefined;
  }
  const firstFaultAt = Math.min(...disruptions.map(({ at }) => at));
  const ended = new Set(disruptions.map(({ endedIsolate }) => endedIsolate));
  const allowed = calls.filter(isAllowed);
  const atRisk = allowed.filter(
    ({ isolate, receivedAt }) => ended.has(isolate) && receivedAt >= firstFaultAt - USAGE_AT_RISK_MS,
  );
  const [least, most] = [allowed.length - atRisk.length, allowed.length + findUnconfirmed(calls).length];
  if (recordedUsage >= least && recordedUsage <= most) {
    return undefined;
  }
  const expected = least === most ? `${least}` : `${least} to ${most}`;
  return `${allowed.length} requests were allowed, and the report shows ${recordedUsage} instead of ${expected}`;
};

const CHECKS = {
  overshoot: checkOvershoot,
  outage: checkOutage,
  "false-rejection": checkFalseRejections,
  "retry-too-late": checkRetryNotLate,
  "retry-too-early": checkRetryNotEarly,
  ban: checkBans,
  usage: checkUsage,
} as const satisfies Record<string, Check>;

export interface Violation {
  readonly check: keyof typeof CHECKS;
  readonly client: ClientHistory;
  readonly description: string;
}

/** Returns at most one violation for each client and check. */
export const checkHistory = ({ clients, disruptions }: History): Violation[] =>
  clients.flatMap((client) =>
    (Object.keys(CHECKS) as (keyof typeof CHECKS)[]).flatMap((check) => {
      const description = CHECKS[check](client, disruptions);
      return description === undefined ? [] : [{ check, client, description }];
    }),
  );
