/** The request and the response of `POST /v1/status`. */
import type { ClientStatus } from "../../../shared/client-status.ts";
import type { FoundBan } from "../../../shared/rules/lists/network-table.ts";

/** The maximum number of clients in one request. Each takes up to four calls for each of its counters. */
export const STATUS_CLIENTS_MAX = 50;
/** The maximum length of each list in `BanHints`. */
export const BAN_HINTS_MAX = 32;

/** Helps to find the bans of a client that is known only by its hash. The Worker checks that they are in force. */
export interface BanHints {
  /** The keys of bans that apply to the client if they exist. */
  readonly bans?: readonly Omit<FoundBan, "until">[] | undefined;
  /** Banned networks that may contain the client, newest first. */
  readonly networks?: readonly string[] | undefined;
}

export interface StatusQuery extends Pick<BanHints, "bans"> {
  readonly rule: string;
  readonly key: string;
  readonly by?: "hash" | undefined;
  /** The usage that isolates have reported. If it reaches the limit, the owner collects the exact count. */
  readonly used?: number | undefined;
  /** Makes the owner collect the exact count in any case. */
  readonly exact?: boolean | undefined;
}

export interface StatusRequest extends Pick<BanHints, "networks"> {
  readonly clients: readonly StatusQuery[];
}

export interface StatusResult {
  /** One for each client. It is null if the client's owner did not reply. */
  readonly statuses: readonly (ClientStatus | null)[];
}
