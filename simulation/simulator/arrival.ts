/** A request in the simulator, and its outcome. */
import type { ClientCalendar } from "../../shared/calendar.ts";
import type { Decision } from "../../shared/isolate/decision.ts";
import type { KeyMessage } from "../../shared/keys/key.ts";
import type { RequestLimit } from "../../shared/protocol/limit.ts";

/** The input of a request. */
export interface Arrival {
  /** The client's key, such as `ip=203.0.113.9`. */
  readonly client: string;
  /** Returns the text that is hashed into the key under each rule. The default is `client`. */
  readonly getKey?: (ruleIndex: number) => KeyMessage;
  /** The client's network, if it is known. */
  readonly network?: KeyMessage;
  /** Indexes of the rules that match, in order. */
  readonly rules: readonly number[];
  readonly cost: number;
  /** The limit that the Worker's code returns. The default is `rule`. */
  readonly limit?: RequestLimit;
  /** The rule's calendar with the request's anchor. */
  readonly calendar?: ClientCalendar | undefined;
}

/** A request after its arrival. `Host` is the type of its isolate. */
export interface ArrivedRequest<Host> extends Arrival {
  readonly isolate: Host;
  /** Virtual time of arrival, ms. */
  readonly at: number;
  /** Undefined while it waits. */
  decision: Decision | undefined;
  /** Whether it waited for an owner. */
  waited: boolean;
  /** Called once, when the request is decided or passes without being limited. */
  readonly done: (request: ArrivedRequest<Host>) => void;
}
