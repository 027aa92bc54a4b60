/**
 * Routes calls and WebSocket messages to the plug-ins that `platform/plugin-methods.ts` names for them.
 * `missing-plugins.ts` describes what happens if the object lacks that plug-in.
 */
import { HUB_PLUGIN_METHODS, ROLE_PLUGIN_METHODS, SOCKET_PLUGINS } from "../platform/plugin-methods.ts";
import { send } from "./hub/sockets.ts";
import { buildEmptyReceipt, type Fallbacks, HUB_FALLBACKS, ROLE_FALLBACKS } from "./missing-plugins.ts";
import type { ObjectPluginName } from "./plugin.ts";
import type { ObjectRoles } from "./roles.ts";

type Method = (roles: ObjectRoles, ...args: never[]) => unknown;
export type Methods = Readonly<Record<string, Method>>;

/** @param findTarget returns the plug-in's part that has these methods, or `undefined` if the plug-in is missing */
function buildMethods<Plugin extends ObjectPluginName>(
  list: Readonly<Record<string, { readonly plugin: Plugin; readonly isAsync?: boolean }>>,
  fallbacks: Fallbacks,
  findTarget: (roles: ObjectRoles, plugin: Plugin) => object | undefined,
): Record<string, Method> {
  const methods: Record<string, Method> = {};
  for (const [name, { plugin, isAsync }] of Object.entries(list)) {
    const fallback = fallbacks[name];
    const call: Method = (roles, ...args) => {
      if (fallback !== undefined && roles.plugins.get(plugin) === undefined) {
        roles.plugins.reportMissing(plugin);
        return fallback(args[0] as never);
      }

      const target = findTarget(roles, plugin) ?? roles.plugins.throwMissing(plugin);
      return Reflect.apply(Reflect.get(target, name), target, args);
    };
    methods[name] = isAsync ? async (...args) => call(...args) : call;
  }
  return methods;
}

/** Returns the plug-ins' methods of `RegionHub`. */
export const buildHubPluginMethods = (): Methods =>
  buildMethods(HUB_PLUGIN_METHODS, HUB_FALLBACKS, (roles, plugin) => roles.hub.findExtension(plugin));

/** Returns the plug-ins' methods of `KeyOwner`, whose objects also serve as hubs. */
export function buildOwnerPluginMethods(): Methods {
  const methods = buildMethods(ROLE_PLUGIN_METHODS, ROLE_FALLBACKS, (roles, plugin) =>
    roles.findRole(plugin),
  );
  for (const [name, callHub] of Object.entries(buildHubPluginMethods())) {
    // If a hub and a role have a method of the same name, the hub's is the one that takes text.
    const callRole = methods[name] ?? callHub;
    methods[name] = (roles, ...args) => (typeof args[0] === "string" ? callHub : callRole)(roles, ...args);
  }
  return methods;
}

/** Accepts the WebSocket of a dashboard. */
export const acceptLiveSocket = ({ hub, plugins }: ObjectRoles, query: URLSearchParams): Response =>
  hub.findExtension(SOCKET_PLUGINS.live)?.acceptSocket?.(query) ??
  new Response(`${plugins.reportMissing(SOCKET_PLUGINS.live)}\n`, { status: 501 });

/**
 * Receives a message from an isolate. Acknowledgements are text, because isolates parse binary messages as
 * announcements. A missing plug-in never closes the connection, because the isolate needs it for announcements.
 */
export function receiveMessage(
  { hub, plugins }: ObjectRoles,
  socket: WebSocket,
  message: ArrayBuffer | string,
): void {
  const isText = typeof message === "string";
  const plugin = isText ? SOCKET_PLUGINS.text : SOCKET_PLUGINS.binary;
  const extension = hub.findExtension(plugin);
  if (extension === undefined) {
    plugins.reportMissing(plugin);
  }

  if (isText) {
    extension?.receiveText?.(socket, message);
  } else if (extension !== undefined) {
    extension.receiveBinary?.(socket, new Uint8Array(message));
  } else {
    send(socket, JSON.stringify(buildEmptyReceipt(new Uint8Array(message))));
  }
}
