/** Receives the events of a run. Subclasses override the methods that they need. */
import type { Decision } from "../../shared/isolate/decision.ts";
import type { Account } from "../../shared/owner/account.ts";
import type { Accounts } from "../../shared/owner/accounts.ts";
import type { RetainedAnnouncement } from "../../shared/protocol/announcements.ts";
import type { RuleChange } from "../../shared/protocol/change.ts";
import type { CommandAction } from "../../shared/protocol/commands.ts";
import type { Announcement, LeaseReply, LeaseRequest } from "../../shared/protocol/messages.ts";
import type { Hub, HubObserver } from "./hub.ts";
import type { SocketEnd } from "./hub-socket.ts";
import type { Isolate, IsolateObserver } from "./isolate.ts";
import type { ExecutedCommand, Owner, OwnerObserver } from "./owner.ts";
import type { Request } from "./request.ts";

export class Observer implements IsolateObserver, OwnerObserver, HubObserver {
  /** A request has arrived, and has not been handled yet. */
  onArrival(_request: Request): void {}
  /** A request was decided, and its isolate has counted it. */
  onDecision(_request: Request, _decision: Decision): void {}
  /** An isolate has sent a lease request. `again` is true for a retry. */
  onLeaseRequestSent(_isolate: Isolate, _leaseRequest: LeaseRequest, _again: boolean): void {}
  /** An owner is about to handle lease requests. */
  onLeaseRequestsReceived(_accounts: Accounts, _leaseRequests: readonly LeaseRequest[]): void {}
  /** An owner has handled new or pending lease requests, and has yet to send these announcements. */
  onServed(_owner: Owner, _account: Account, _announcements: readonly Announcement[]): void {}
  /** An owner sends a reply, whose grant must be durable by now. */
  onReplySent(_owner: Owner, _leaseRequest: LeaseRequest, _reply: LeaseReply): void {}
  /** An operator sends a manual command. */
  onCommandSent(_rule: number, _client: string, _action: CommandAction): void {}
  /** An operator makes a temporary rule change. */
  onRuleChangeMade(_change: RuleChange): void {}
  /** A rule change is about to reach an isolate, possibly as a duplicate. */
  onRuleChangeReceived(_isolate: Isolate, _change: RuleChange): void {}
  /** An owner has executed a command. Its effect is not durable yet, and is lost if the owner crashes now. */
  onCommandExecuted(_owner: Owner, _done: ExecutedCommand): void {}
  /** The effect of a command has become durable. */
  onCommandDurable(_owner: Owner, _done: ExecutedCommand): void {}
  /** An owner has read an account from its row. */
  onAccountLoaded(_owner: Owner, _account: Account): void {}
  /** A row has become durable. */
  onRowStored(_owner: Owner, _name: string, _row: Uint8Array): void {}
  /** A reply is about to reach its isolate. */
  onReplyReceived(_isolate: Isolate, _leaseRequest: LeaseRequest, _reply: LeaseReply): void {}
  /** A hub has applied these announcements, each of which is the newest of its client. */
  onAnnouncementsAccepted(_hub: Hub, _announcements: readonly RetainedAnnouncement[]): void {}
  /** A hub has lost its memory. `hasLostWrite` is true if its claims were waiting to be written. */
  onHubRestarted(_hub: Hub, _hasLostWrite: boolean): void {}
  /** An overloaded hub has refused an isolate's connection. */
  onConnectionRefused(_isolate: SocketEnd): void {}
  /** A hub has accepted an isolate's connection. */
  onConnectionAccepted(_hub: Hub, _isolate: SocketEnd): void {}
  /** An announcement is about to reach an isolate. */
  onAnnouncementReceived(_isolate: Isolate, _announcement: Announcement): void {}
  /** Adds a line to the transcript. */
  note(_text: () => string): void {}
  /** A scheduled task has finished. */
  onStep(): void {}
}
