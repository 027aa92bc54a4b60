/** The cluster as a workerd configuration, in Cap'n Proto's text form. */
import type { ClusterInfo } from "../../plugins/dashboard/page/demo/cluster-info.ts";
import { addEmulationFlags } from "./production-rules.ts";
import type { ClusterSetup, Pop } from "./types.ts";

export interface Compatibility {
  readonly compatibilityDate: string;
  readonly compatibilityFlags: readonly string[];
}

export interface ConfigInput extends Compatibility {
  readonly setup: ClusterSetup;
  /** The `host:port` of the dashboard and the API. */
  readonly address: string;
  readonly vars: Readonly<Record<string, unknown>>;
  /** The folder for Durable Object storage. */
  readonly storageFolder: string;
  /** The folder with the dashboard's files. `pageInfo` describes the cluster to the dashboard. */
  readonly pageFolder: string;
  readonly pageInfo: ClusterInfo;
  /** Returns the module of a POP, given its name. */
  readonly getModule: (pop: string) => string;
}

/** The name of the socket for the dashboard and the API. */
export const CORE_SOCKET = "core";
/** Returns the name of a POP's service and socket. */
export const getPopService = (pop: Pop): string => `pop-${pop.name}`;

/** Returns the text of `config.capnp`. That file must be in the same folder as `core.js` and the POPs' modules. */
export function buildClusterConfig(input: ConfigInput): string {
  const { pops } = input.setup;
  const sockets = [
    socket(CORE_SOCKET, input.address, "core"),
    ...pops.map((pop) => socket(getPopService(pop), new URL(pop.url).host, getPopService(pop))),
  ];
  return buildWorkerdConfig([...services(input)], sockets);
}

/** Returns the text of a configuration file with these services and sockets. */
export const buildWorkerdConfig = (
  services: readonly string[],
  sockets: readonly string[],
  v8Flags: readonly string[] = [],
  autogates: readonly string[] = [],
): string => `using Workerd = import "/workerd/workerd.capnp";

const config :Workerd.Config = (
  services = [
    ${services.join(",\n    ")}
  ],
  sockets = [
    ${sockets.join(",\n    ")}
  ],
  autogates = [${autogates.map(toLiteral).join(", ")}],
  v8Flags = [${v8Flags.map(toLiteral).join(", ")}]
);
`;

function* services(input: ConfigInput): Generator<string> {
  yield worker("core", "core.js", input, coreBindings(input), objects("ClusterKeyOwner", "ClusterRegionHub"));
  for (const pop of input.setup.pops) {
    yield worker(getPopService(pop), input.getModule(pop.name), input, popBindings(input, pop));
  }
  yield storage(input.storageFolder);
  yield `(name = "page", disk = (path = ${toLiteral(input.pageFolder)}))`;
  yield NO_INTERNET;
}

/** The disk service that holds the storage of `objects`. */
export const storage = (folder: string): string =>
  `(name = "storage", disk = (path = ${toLiteral(folder)}, writable = true))`;

/** Blocks all outgoing requests. Code that runs here must never reach the network. */
export const NO_INTERNET = `(name = "internet", network = (allow = []))`;

/**
 * The two Durable Object namespaces of a Worker with these classes. They use `localDisk`, because in-memory storage
 * is lost when an object is aborted.
 */
export const objects = (keyOwner: string, regionHub: string): string => `
      durableObjectNamespaces = [
        (className = ${toLiteral(keyOwner)}, uniqueKey = "KeyOwner", enableSql = true),
        (className = ${toLiteral(regionHub)}, uniqueKey = "RegionHub", enableSql = true)
      ],
      durableObjectStorage = (localDisk = "storage"),`;

/** A service that runs a module from the configuration's folder. `more` has further fields, such as `objects`. */
export function worker(
  name: string,
  module: string,
  input: Compatibility,
  bindings: readonly string[],
  more = "",
): string {
  return `(name = ${toLiteral(name)}, worker = (
      modules = [(name = ${toLiteral(module)}, esModule = embed ${toLiteral(module)})],
      compatibilityDate = ${toLiteral(input.compatibilityDate)},
      compatibilityFlags = [${addEmulationFlags(input.compatibilityFlags).map(toLiteral).join(", ")}],${more}
      bindings = [
        ${bindings.join(",\n        ")}
      ]
    ))`;
}

const coreBindings = ({ setup, vars, pageInfo }: ConfigInput): string[] => [
  ...variables(vars),
  variable("CLUSTER", setup),
  variable("PAGE_INFO", pageInfo),
  `(name = "PAGE", service = "page")`,
  `(name = "KEY_OWNER", durableObjectNamespace = "ClusterKeyOwner")`,
  `(name = "REGION_HUB", durableObjectNamespace = "ClusterRegionHub")`,
  ...setup.pops.flatMap((pop) => [
    `(name = ${toLiteral(`POP_${pop.name}`)}, service = (name = ${toLiteral(getPopService(pop))}, entrypoint = "Inspect"))`,
    `(name = ${toLiteral(`CLIENTS_${pop.name}`)}, service = ${toLiteral(getPopService(pop))})`,
  ]),
];

const popBindings = ({ vars }: ConfigInput, pop: Pop): string[] => [
  ...variables(vars),
  variable("POP", pop),
  `(name = "KEY_OWNER", durableObjectNamespace = (className = "ClusterKeyOwner", serviceName = "core"))`,
  coreEntrypoint("HUB_LINK", "HubLink", pop),
  coreEntrypoint("ORIGIN", "Origin", pop),
];

export function coreEntrypoint(binding: string, entrypoint: string, pop: Pop): string {
  const props = `(json = ${toLiteral(JSON.stringify({ pop: pop.name }))})`;
  return `(name = "${binding}", service = (name = "core", entrypoint = "${entrypoint}", props = ${props}))`;
}

/** Bindings for variables. */
export const variables = (vars: Readonly<Record<string, unknown>>): string[] =>
  Object.entries(vars).map(([name, value]) => variable(name, value));

/** As with `[vars]`, a string is bound as text, and any other value as parsed JSON. */
export const variable = (name: string, value: unknown): string =>
  typeof value === "string"
    ? `(name = ${toLiteral(name)}, text = ${toLiteral(value)})`
    : `(name = ${toLiteral(name)}, json = ${toLiteral(JSON.stringify(value))})`;

export const socket = (name: string, address: string, service: string): string =>
  `(name = ${toLiteral(name)}, address = ${toLiteral(address)}, http = (), service = ${toLiteral(service)})`;

/** Returns a Cap'n Proto string literal. That format has no `\\u`, so control characters are escaped as `\\x`. */
function toLiteral(value: string): string {
  const escaped = value.replace(/["\\]/g, "\\$&").replace(
    // biome-ignore lint/suspicious/noControlCharactersInRegex: this pattern finds the characters to escape
    /[\u0000-\u001f\u007f]/g,
    (character) => `\\x${character.charCodeAt(0).toString(16).padStart(2, "0")}`,
  );
  return `"${escaped}"`;
}
