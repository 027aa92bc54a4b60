/**
 * A manually banned client is rejected everywhere, whatever its quota, from the delivery of the announcement until the
 * end of the ban.
 */
import type { Decision } from "../../../shared/isolate/decision.ts";
import { getAccountName } from "../../../shared/owner/accounts.ts";
import { after, durationMs, epochMs } from "../../../shared/time.ts";
import type { ExecutedCommand, Owner } from "../owner.ts";
import type { Request } from "../request.ts";
import { advance } from "./advance.ts";
import { Checker } from "./checker.ts";
import { getManualBanEnd } from "./command-history.ts";
import type { ClientHistory } from "./ground-truth.ts";

/** Virtual times, ms. */
interface Block {
  readonly from: number;
  readonly until: number;
}

/** The final ban lasts this much longer than its announcement needs to propagate. */
const HOLDS_MS = 1_000;

export class ManualBansEnforced extends Checker {
  readonly name = "manual-bans";
  readonly #blocks = new Map<ClientHistory, Block>();

  override onCommandDurable({ clock }: Owner, done: ExecutedCommand): void {
    const history = this.truth.byAccount(getAccountName(done.command));
    const until = "result" in done.reply ? getManualBanEnd(done.command.action) : undefined;
    if (history !== undefined && until !== undefined) {
      this.#blocks.set(history, { from: this.truth.world.scheduler.now, until: until - clock.aheadMs });
    }
  }

  override onDecision(request: Request, decision: Decision): void {
    const { isolate, client, at } = request;
    for (const index of this.truth.listChargedRules(request, decision)) {
      const history = this.truth.of(index, client);
      const block = this.#blocks.get(history);
      if (block === undefined || this.truth.world.scheduler.now >= block.until) {
        continue;
      }
      // A request that arrived earlier may have been granted before the ban.
      const isReceived =
        at > block.from + this.truth.propagationMs && this.truth.getLastDisconnectedAt(isolate) < block.from;
      if (isReceived && history.admissions.at(-1)?.isCovered === true) {
        this.fail(
          `${isolate.name} allowed ${client}, which was banned manually under ${history.rule.name} ` +
            `${Math.round(at - block.from)} ms before`,
        );
      }
    }
  }

  /** Also bans a client that its owner had forgotten. Isolates must not discard that announcement as outdated. */
  override afterReturn(requests: readonly Request[]): void {
    const { world, propagationMs } = this.truth;
    const client = requests[0]?.client;
    if (client === undefined) {
      return;
    }
    const until = after(
      epochMs(Math.ceil(world.scheduler.now)),
      durationMs(Math.ceil(2 * propagationMs + HOLDS_MS)),
    );
    const rules = world.rules.map((_, index) => index);
    for (const rule of rules) {
      world.command(0, rule, client, { kind: "block", until }, () => {});
    }
    advance(world, 2 * propagationMs);
    for (const isolate of world.isolates) {
      for (const rule of rules) {
        isolate.request({ client, cost: 1, rules: [rule] }, () => {});
      }
    }
    advance(world, until - world.scheduler.now);
  }
}
