/**
 * Tests drive today's core and the cores of earlier releases with the same code. This module adds today's names to the
 * modules of a release, where a class, a method or a field has since been renamed.
 */

type Module = Readonly<Record<string, unknown>>;
/** Maps a name in a release to today's name. */
type Renames = Readonly<Record<string, string>>;

const EXPORTS: Renames = { Clients: "ClientStore", Requests: "RequestDecider" };

/** Instance and static methods, by the class's name in a release. */
const METHODS: Readonly<Record<string, Renames>> = {
  Accounts: { missing: "findUnloaded", nextAt: "nextWakeAt" },
  Clients: { hear: "onAnnouncement" },
  RuleSet: { none: "empty", and: "withRule" },
  Sender: { nextAt: "getNextActionAt", answered: "onReply" },
};

/** Renames the fields of an object. Other values are returned as they are. */
const renameFields = (value: unknown, renames: Renames): unknown =>
  typeof value === "object" && value !== null
    ? Object.fromEntries(Object.entries(value).map(([name, field]) => [renames[name] ?? name, field]))
    : value;

/** Converts what an owner of a release returns to today's `OwnerEffects`. */
function toCurrentEffects(effects: unknown): unknown {
  if (typeof effects !== "object" || effects === null || !("answers" in effects)) {
    return effects;
  }
  const { answers, ...rest } = effects as { answers: readonly unknown[] };
  return {
    ...(renameFields(rest, { news: "announcements", turns: "grantedTickets" }) as object),
    replies: answers.map((answer) => renameFields(answer, { answer: "reply" })),
  };
}

type Method = (this: unknown, ...args: unknown[]) => unknown;

/** Makes the methods with today's names take and return today's fields. The released methods do not change. */
function adaptAccounts(prototype: Record<string, Method>): void {
  const { take, serve, command } = prototype as Record<"take" | "serve" | "command", Method>;
  prototype.handleLeaseRequests = function (calls, ...rest) {
    const released = (calls as unknown[]).map((call) => renameFields(call, { request: "ask" }));
    return toCurrentEffects(take.call(this, released, ...rest));
  };
  prototype.servePending = function (...args) {
    return toCurrentEffects(serve.apply(this, args));
  };
  prototype.executeCommand = function (...args) {
    return toCurrentEffects(command.apply(this, args));
  };
}

function addAliases(target: object, renames: Renames): void {
  for (const [released, current] of Object.entries(renames)) {
    const descriptor = Object.getOwnPropertyDescriptor(target, released);
    if (descriptor !== undefined) {
      Object.defineProperty(target, current, descriptor);
    }
  }
}

/** Returns the module's exports under both names. The module's classes are modified in place. */
export function addCurrentNames(module: Module): Module {
  for (const [name, renames] of Object.entries(METHODS)) {
    const exported = module[name];
    if (typeof exported !== "function") {
      continue;
    }
    addAliases(exported, renames);
    addAliases(exported.prototype, renames);
  }
  if (typeof module.Accounts === "function") {
    adaptAccounts(module.Accounts.prototype);
  }
  const exports = { ...module };
  addAliases(exports, EXPORTS);
  return exports;
}
