/**
 * The limiter from its clients' point of view. The scenarios use only this interface, so they can test any
 * implementation.
 */

/** Sends requests to isolates and receives their responses, in virtual time. */
export interface ClientWorld {
  /** The virtual time, as Unix time in milliseconds. */
  readonly now: number;
  /** Sends a request to the isolate with the index `at`. Calls `done` once, with the response. */
  request(at: number, request: ClientRequest, done: (response: ClientResponse) => void): void;
  /** Evicts an isolate, and starts a new one in its place. Its waiting requests never get a response. */
  evict(at: number): void;
  /** Runs the next event. Returns false if there is none. */
  step(): boolean;
  runUntil(time: number): void;
  /** The number of calls to owners so far. */
  readonly calls: number;
}

export interface ClientRequest {
  readonly client: string;
  readonly cost?: number;
  /** The indexes of the rules that match. The default is all rules. */
  readonly rules?: readonly number[];
}

export type RequestOptions = Omit<ClientRequest, "client">;

export interface ClientResponse {
  readonly admitted: boolean;
  /** The virtual time at which a rejected client should retry. */
  readonly retryAt: number;
  /** Whether the request waited for an owner's reply, or for a timeout. */
  readonly waited: boolean;
}

export interface ClientWorldOptions {
  /** As in a configuration. A missing `name` or `key` is added. */
  readonly rules: readonly object[];
  /** The POP of each isolate, such as "LHR". */
  readonly isolates: readonly string[];
  readonly seed: number;
}

export type OpenClientWorld = (options: ClientWorldOptions) => ClientWorld;
