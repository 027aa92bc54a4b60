/** A request at a simulated isolate. */
import type { ArrivedRequest } from "./arrival.ts";
import type { Isolate } from "./isolate.ts";

export type Request = ArrivedRequest<Isolate>;
