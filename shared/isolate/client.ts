/** An isolate's full record of a client. */
import type { ClientState } from "./client-state.ts";
import type { LeaseSender } from "./sender.ts";

export interface Client extends ClientState {
  readonly sender: LeaseSender;
}
