/**
 * Creates the Durable Object classes from a list of plug-ins. The classes hold no logic: the tables below route
 * the core's methods to the object's roles (`roles.ts`), and `plugin-dispatch.ts` routes the others to the plug-ins.
 */
import * as platform from "cloudflare:workers";
import { type Env, type KeyOwnerObject, omitVariables, type RegionHubObject } from "../platform/env.ts";
import type { HubCoreMethods, OwnerMethods } from "../platform/object-methods.ts";
import { getTestHooks } from "../platform/test-hooks.ts";
import { handleCall, withCallTimeout } from "./calls.ts";
import type { ObjectPlugin } from "./object-plugin.ts";
import { resolveNamespaces } from "./objects.ts";
import {
  acceptLiveSocket,
  buildHubPluginMethods,
  buildOwnerPluginMethods,
  type Methods,
  receiveMessage,
} from "./plugin-dispatch.ts";
import { ObjectPluginSet } from "./plugin-set.ts";
import { ObjectRoles } from "./roles.ts";

export type { ObjectPlugin } from "./object-plugin.ts";

export type KeyOwnerClass = new (ctx: DurableObjectState, env: Env) => KeyOwnerObject;
export type RegionHubClass = new (ctx: DurableObjectState, env: Env) => RegionHubObject;

/** For each method, a function that takes the object's roles and then the method's arguments. */
type MethodTable<Methods> = {
  readonly [Name in keyof Methods]: Methods[Name] extends (...args: infer Args) => infer Result
    ? (roles: ObjectRoles, ...args: Args) => Result
    : never;
};

const HUB_METHODS: MethodTable<HubCoreMethods> = {
  announce: (roles, frame) => roles.hub.announce(frame),
  getSheddingMs: (roles, ruleVersions) => roles.hub.getSheddingMs(ruleVersions),
  listEntries: (roles, query) => roles.hub.listEntries(query),
  listGroups: (roles) => roles.hub.listGroups(),
  exchangeGroups: (roles, uses) => roles.hub.exchangeGroups(uses),
  ruleChanges: (roles, changes) => roles.hub.ruleChanges(changes),
  commandNetworks: async (roles, ...args) => roles.hub.commandNetworks(...args),
  changeNetworks: async (roles, changes) => roles.hub.changeNetworks(changes),
  addWindow: (roles, name, isForwarded) => roles.hub.addWindow(name, isForwarded),
  listWindows: (roles) => roles.hub.listWindows(),
  forget: async (roles, hashes) => roles.hub.forget(hashes),
};

/** The methods that `KeyOwner` adds to `HUB_METHODS`, or replaces. */
const OWNER_METHODS: MethodTable<OwnerMethods & Pick<HubCoreMethods, "forget">> = {
  ask: (roles, frame) => roles.owner.ask(frame),
  command: (roles, frame) => roles.owner.command(frame),
  inspect: (roles) => roles.owner.inspect(),
  linkCounter: (roles, ...args) => roles.owner.linkCounter(...args),
  forget: (roles, ...args) => roles.forget(...args),
};

/**
 * The URLs that Onecount itself requests, in every release. Routers such as those of PartyServer and the
 * Agents SDK forward a visitor's request to any bound object. That request has the Worker's origin. Even with
 * a forged origin it cannot match, because its path needs further segments to name the binding and the
 * object.
 */
const INTERNAL_URL = /^https:\/\/(?:hub\/(?:watch|live)(?:\?|$)|object\/\w+$)/;

/**
 * Creates the Durable Object class that holds the counters. Export it as `KeyOwner`. Its objects also serve as
 * hubs, unless the Worker declares a `RegionHub`.
 *
 * @example
 * import { createKeyOwner } from "onecount/core";
 * import { usageObjects } from "onecount/usage";
 * export class KeyOwner extends createKeyOwner([usageObjects]) {}
 */
export function createKeyOwner(plugins: readonly ObjectPlugin[] = []): KeyOwnerClass {
  return createObjectClass(new ObjectPluginSet(plugins, "createKeyOwner"), {
    ...HUB_METHODS,
    ...OWNER_METHODS,
    ...buildOwnerPluginMethods(),
    alarm: (roles) => roles.handleAlarm(),
  }) as KeyOwnerClass;
}

/**
 * Creates a separate Durable Object class for hubs. Export it as `RegionHub`, and pass the same plug-ins as to
 * `createKeyOwner`.
 *
 * @example
 * import { createRegionHub } from "onecount/core";
 * import { usageObjects } from "onecount/usage";
 * export class RegionHub extends createRegionHub([usageObjects]) {}
 */
export function createRegionHub(plugins: readonly ObjectPlugin[] = []): RegionHubClass {
  return createObjectClass(new ObjectPluginSet(plugins, "createRegionHub"), {
    ...HUB_METHODS,
    ...buildHubPluginMethods(),
    alarm: (roles) => roles.handleHubAlarm(),
  }) as RegionHubClass;
}

function createObjectClass(
  plugins: ObjectPluginSet,
  methods: Methods,
): new (
  ctx: DurableObjectState,
  env: Env,
) => platform.DurableObject<Env> {
  return class ComposedObject extends platform.DurableObject<Env> {
    readonly #roles = new ObjectRoles(this.ctx, this.env, plugins);

    constructor(ctx: DurableObjectState, env: Env) {
      const validEnv = omitVariables(getTestHooks()?.bindObjects(env, platform.exports, ctx) ?? env);
      super(ctx, { ...validEnv, ...resolveNamespaces(validEnv, platform.exports, withCallTimeout) });
    }

    // The methods must be on the prototype. Otherwise RPC and `super` in a subclass could not reach them.
    static {
      for (const [name, method] of Object.entries(methods)) {
        Object.defineProperty(ComposedObject.prototype, name, {
          configurable: true,
          writable: true,
          value(this: ComposedObject, ...args: never[]): unknown {
            return method(this.#roles, ...args);
          },
        });
      }
    }

    /** A `POST` is a call from another object (`calls.ts`). Any other request opens a WebSocket to a hub. */
    override fetch(request: Request): Response | Promise<Response> {
      if (!INTERNAL_URL.test(request.url)) {
        return new Response("this Durable Object accepts only Onecount's own calls\n", { status: 403 });
      }
      if (request.method === "POST") {
        return handleCall(this, request);
      }
      if (request.headers.get("Upgrade") === "websocket") {
        const { pathname, searchParams: query } = new URL(request.url);
        return pathname === "/live"
          ? acceptLiveSocket(this.#roles, query)
          : this.#roles.hub.acceptIsolate(query);
      }
      return new Response("a WebSocket upgrade is expected\n", {
        status: 426,
        headers: { Upgrade: "websocket" },
      });
    }

    override webSocketMessage(socket: WebSocket, message: ArrayBuffer | string): void {
      receiveMessage(this.#roles, socket, message);
    }

    override webSocketClose(socket: WebSocket, code: number): void {
      // The codes 1005 and 1006 are reserved, and must not be sent.
      socket.close(code === 1005 || code === 1006 ? 1000 : code);
      this.#roles.onSocketClose(socket);
    }

    override webSocketError(socket: WebSocket): void {
      this.#roles.onSocketClose(socket);
    }
  };
}
