/** Entries of a log as lists without names, as they are kept in a temporary file. */
import type { LogEntry } from "../logs/entry.ts";
import type { Writable } from "../logs/line-kind.ts";

type Changed = NonNullable<LogEntry["request"]["changed"]>;
type Headers = NonNullable<LogEntry["headers"]>;

/** Agents and headers are most of a log's text, and repeat: a block has each once, and its entries say which. */
export type PackedBlock = readonly [
  agents: readonly string[],
  headers: readonly Headers[],
  entries: readonly Packed[],
];

/** What is missing at the end is left out, and elsewhere null. */
type Packed = readonly [
  at: LogEntry["at"],
  wholeSecond: 0 | 1,
  client: string,
  method: string,
  target: string,
  status?: number | null,
  userAgent?: number | null,
  headers?: number | null,
  host?: string | null,
  country?: string | null,
  pop?: string | null,
  changed?: Changed | null,
];

export function pack(entries: readonly LogEntry[]): PackedBlock {
  const [agents, headers] = [new Map<string, number>(), new Map<Headers, number>()];
  const packed = entries.map((entry) => {
    const { at, wholeSecond, client, request, status, host, country, pop } = entry;
    const all = [
      at,
      wholeSecond ? 1 : 0,
      client,
      request.method,
      request.target,
      status,
      placeIn(agents, entry.userAgent),
      placeIn(headers, entry.headers),
      host,
      country,
      pop,
      request.changed,
    ];
    while (all.at(-1) === undefined) all.pop();
    return all as unknown as Packed;
  });
  return [[...agents.keys()], [...headers.keys()], packed];
}

function placeIn<T>(places: Map<T, number>, value: T | undefined): number | undefined {
  if (value === undefined) return undefined;
  const known = places.get(value);
  if (known === undefined) places.set(value, places.size);
  return known ?? places.size - 1;
}

export const unpack = ([agents, allHeaders, entries]: PackedBlock): readonly LogEntry[] =>
  entries.map((packed) => {
    // By index, as an array pattern would go through an iterator for each entry of the log.
    const { 0: at, 1: wholeSecond, 2: client, 3: method, 4: target, 5: status, 6: agent } = packed;
    const { 7: headers, 8: host, 9: country, 10: pop, 11: changed } = packed;
    const request = changed == null ? { method, target } : { method, target, changed };
    const entry: Writable<LogEntry> = { at, wholeSecond: wholeSecond === 1, client, request };
    if (status != null) entry.status = status;
    if (agent != null) entry.userAgent = agents[agent] as string;
    if (headers != null) entry.headers = allHeaders[headers] as Headers;
    if (host != null) entry.host = host;
    if (country != null) entry.country = country;
    if (pop != null) entry.pop = pop;
    return entry;
  });
