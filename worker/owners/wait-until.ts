/** The part of a request's execution context that calls to owners and hubs need. */
export interface WaitUntilContext {
  waitUntil(work: Promise<unknown>): void;
  /** Returns how long a connection or a flush may stay open in this context, if that is shorter than usual (calls/queue-consumer.ts). */
  getSessionMaxMs?(): number | undefined;
}
