/**
 * Applies the stream's messages to the dashboard's state. They mutate the state in place, because copying
 * thousands of claims for each message would be too slow.
 */
import { keepNewestChanges } from "../../../../shared/protocol/change.ts";
import type { AttributedRuleChange } from "../../../../shared/protocol/manual-change.ts";
import type {
  Counts,
  LiveAnnouncement,
  LiveClient,
  LiveMessage,
  LiveRule,
} from "../../../api/logic/dashboard-stream.ts";
import { applyLimitedMessage, createCachedHistory } from "../clients/denial-history.ts";
import { mergeTraffic, selectMinutes } from "../traffic/traffic.ts";
import { getClaimId, getRuleKey, type State } from "./state.ts";

/** The maximum number of claims to keep. The oldest are dropped first. */
const CLAIMS_MAX = 5_000;

/** A stream sends something every five seconds, so a longer silence is a pause. */
const PAUSE_MIN_MS = 15_000;

/** Applies a message to the state. Returns the new announcements, without those that were already active. */
export function applyMessage(state: State, message: LiveMessage): readonly LiveAnnouncement[] {
  state.gaps.onMessage(message, state.now);
  // A deployment or a pause may have changed any client, without a message.
  if (message.kind === "hello" && state.beganAt > 0) {
    const isDeployed = JSON.stringify(message.rules) !== JSON.stringify(state.deployed);
    if (isDeployed || message.now - state.now > PAUSE_MIN_MS) {
      state.changes.addManualChange(undefined, message.now);
    }
  }
  state.now = Math.max(state.now, message.kind === "hello" ? message.now : message.at);
  state.everywhere.onMessage(message);
  state.changes.onMessage(message, state.now);
  switch (message.kind) {
    case "hello":
      state.pop = message.pop;
      state.beganAt ||= message.now;
      state.mayChange = message.mayChange;
      state.deployed = message.rules;
      state.configProblems = message.problems ?? [];
      state.rules = new Map(message.rules.map((rule) => [getRuleKey(rule), rule]));
      // After `hello`, all active announcements are sent again.
      state.claims.clear();
      state.silent.clear();
      return [];
    case "counts":
      state.silent.delete(message.region);
      applyCounts(state, message);
      return [];
    case "keys":
      state.silent.delete(message.region);
      state.keys.set(message.region, message);
      return [];
    case "limited":
      state.silent.delete(message.region);
      applyLimitedMessage(state, message);
      return [];
    case "news":
      return applyAnnouncements(state, message.news, message.standing);
    case "client":
      state.client = addRestart(message, state.client);
      return [];
    case "accuracy":
      state.accuracy = message;
      return [];
    case "roster":
      state.silent.delete(message.region);
      return [];
    case "silent":
      state.silent.set(message.region, message.error);
      return [];
    case "beat":
      return [];
    default:
      // A newer Worker may send messages that this page does not know.
      message satisfies never;
      return [];
  }
}

/** A hub learns of an owner's restart only from its next announcement, but an inspection shows the new epoch at once. */
function addRestart(client: LiveClient, previous: LiveClient | null): LiveClient {
  // The timeline does not say which of several counters an event belongs to.
  const [account] = client.accounts.length === 1 ? client.accounts : [];
  if (account === undefined || previous?.hash !== client.hash) {
    return client;
  }

  const { epoch, claimed } = account;
  const previousEpoch = previous.accounts[0]?.epoch || epoch;
  const restarts = previous.story.filter(({ what }) => what === "moved");
  if (claimed && epoch > previousEpoch) {
    restarts.push({ at: client.at, what: "moved", pop: null, epoch, until: null });
  }

  const unreported = restarts.filter(
    (restart) => !client.story.some(({ what, epoch }) => what === "moved" && epoch === restart.epoch),
  );
  return { ...client, story: [...client.story, ...unreported].sort((a, b) => a.at - b.at) };
}

function applyCounts(state: State, counts: Counts): void {
  const { region, minutes } = counts;
  state.series.add(state.counts.get(region), counts);
  state.counts.set(region, counts);

  const history = state.memory.get(region) ?? createCachedHistory();
  state.memory.set(region, history);
  mergeTraffic(history.minutes, selectMinutes(minutes));
}

/** Applies the active temporary changes to the rules, and returns these changes. */
export function applyChanges(state: State, now: number): readonly AttributedRuleChange[] {
  const known = keepNewestChanges([...state.limited.values()].flatMap(({ ruleChanges }) => ruleChanges));
  const changes = known.filter(({ until, ruleVersion }) => until > now && state.rules.has(ruleVersion));
  const withChange = (rule: LiveRule): LiveRule => {
    const change = changes.find(({ ruleVersion }) => ruleVersion === getRuleKey(rule));
    return change === undefined
      ? rule
      : { ...rule, limit: change.limit ?? rule.limit, mode: change.mode ? "shadow" : rule.mode };
  };
  state.rules = new Map(state.deployed.map((rule) => [getRuleKey(rule), withChange(rule)]));
  return changes;
}

function applyAnnouncements(
  state: State,
  announcements: readonly LiveAnnouncement[],
  isSnapshot: boolean,
): readonly LiveAnnouncement[] {
  const fresh = announcements.filter((announcement) => {
    const id = getClaimId(announcement);
    const known = state.claims.get(id);
    // Each region reports the same announcement, at different times.
    if (known !== undefined && !isNewer(announcement, known)) {
      return false;
    }
    state.claims.delete(id);
    state.claims.set(id, announcement);
    return true;
  });
  for (const [id, { claimedUntil, blockedUntil }] of state.claims) {
    const isExpired = Math.max(claimedUntil ?? 0, blockedUntil ?? 0) <= state.now;
    if (isExpired || state.claims.size > CLAIMS_MAX) {
      state.claims.delete(id);
    }
  }
  if (isSnapshot) {
    return [];
  }
  state.announcements += fresh.length;
  state.importedEntries += fresh.filter(({ isImported }) => isImported).length;
  return fresh;
}

const isNewer = (a: LiveAnnouncement, b: LiveAnnouncement): boolean =>
  a.epoch === b.epoch ? a.version > b.version : a.epoch > b.epoch;
