/** The part of a request's execution context that calls to owners and hubs need. */
export interface WaitUntilContext {
  waitUntil(work: Promise<unknown>): void;
}
