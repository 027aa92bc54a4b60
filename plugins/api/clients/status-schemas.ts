/** Validates the queries for the status of clients. The OpenAPI document is generated from these schemas. */
import * as v from "valibot";
import { parseInput } from "../../../worker/remote/parse-input.ts";
import { clientSchema } from "../../../worker/remote/request-schemas.ts";
import {
  BAN_HINTS_MAX,
  type BanHints,
  STATUS_CLIENTS_MAX,
  type StatusRequest,
} from "../logic/status-query.ts";

const network = v.pipe(v.string(), v.maxLength(64));
const hints = <Item extends v.GenericSchema>(item: Item) =>
  v.exactOptional(v.pipe(v.array(item), v.maxLength(BAN_HINTS_MAX)));

export const banHintSchema = v.strictObject({ network, isSiteWide: v.exactOptional(v.literal(true)) });
const bans = hints(banHintSchema);

export const statusQuerySchema = v.strictObject({
  ...v.pick(clientSchema, ["rule", "key", "by"]).entries,
  used: v.exactOptional(v.pipe(v.number(), v.minValue(0))),
  exact: v.exactOptional(v.boolean()),
  bans,
});
export const statusRequestSchema = v.strictObject({
  clients: v.pipe(v.array(v.unknown()), v.minLength(1), v.maxLength(STATUS_CLIENTS_MAX)),
  networks: hints(network),
});

const EXPECTED = {
  clients: `a list of 1 to ${STATUS_CLIENTS_MAX} clients`,
  networks: `a list of at most ${BAN_HINTS_MAX} networks`,
  bans: `a list of at most ${BAN_HINTS_MAX} objects with "network" and optionally "isSiteWide"`,
  used: "a number of at least 0",
  exact: "true or false",
};

export function parseStatusRequest(input: unknown): StatusRequest {
  const { clients, networks } = parseInput(statusRequestSchema, input, EXPECTED);
  return {
    clients: clients.map((client, index) =>
      parseInput(statusQuerySchema, client, EXPECTED, `clients[${index}]`),
    ),
    networks,
  };
}

export const parseBanHints = (input: unknown): BanHints["bans"] =>
  parseInput(v.strictObject({ bans }), { bans: input }, EXPECTED).bans;
