/**
 * Tests and benchmarks drive today's core and the cores of earlier releases with the same code. This module adds today's names to the
 * modules of a release, where a class or a method has since been renamed.
 */

type Module = Readonly<Record<string, unknown>>;
/** Maps a name in a release to today's name. */
type Renames = Readonly<Record<string, string>>;

const EXPORTS: Renames = { Clients: "ClientStore", Requests: "RequestDecider" };

/** Instance and static methods, by the class's name in a release. */
const METHODS: Readonly<Record<string, Renames>> = {
  Accounts: {
    missing: "findUnloaded",
    take: "handleLeaseRequests",
    serve: "servePending",
    nextAt: "nextWakeAt",
    command: "executeCommand",
  },
  Clients: { hear: "onAnnouncement" },
  RuleSet: { none: "empty", and: "withRule" },
  Sender: { nextAt: "getNextActionAt", answered: "onReply" },
};

function addAliases(target: object, renames: Renames): void {
  for (const [released, current] of Object.entries(renames)) {
    const descriptor = Object.getOwnPropertyDescriptor(target, released);
    if (descriptor !== undefined) Object.defineProperty(target, current, descriptor);
  }
}

/** Returns the module's exports under both names. The module's classes are modified in place. */
export function addCurrentNames(module: Module): Module {
  for (const [name, renames] of Object.entries(METHODS)) {
    const exported = module[name];
    if (typeof exported !== "function") continue;
    addAliases(exported, renames);
    addAliases(exported.prototype, renames);
  }
  const exports = { ...module };
  addAliases(exports, EXPORTS);
  return exports;
}
