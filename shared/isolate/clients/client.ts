/** An isolate's full record of a client. */

import type { LeaseSender } from "../leases/sender.ts";
import type { ClientState } from "./client-state.ts";

export interface Client extends ClientState {
  readonly sender: LeaseSender;
}
