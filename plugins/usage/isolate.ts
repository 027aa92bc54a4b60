/** The isolate half of the usage plug-in. */
import type { BuiltInPlugin } from "../../worker/engine/hooks/plugin.ts";
import type { IsolateHooks, IsolateHost, PluginDefinition } from "../../worker/engine/hooks/plugin-hooks.ts";
import { createUsageChannel } from "./channel.ts";
import { UsageMeter } from "./meter.ts";
import { forwardMeter, guardMeter } from "./meter-wrappers.ts";

function attach(
  { env, isolate, clients, labels, secrets }: IsolateHost,
  onFault: (error: unknown) => void,
): IsolateHooks {
  const { rules } = clients;
  if (!rules.some((rule) => rule.usage === true)) {
    return {};
  }
  const meter = new UsageMeter(rules, isolate, secrets.keys, labels.getLabel);
  const guarded = guardMeter(meter, onFault);
  return {
    usage: meter,
    meter: guarded,
    forwardMeter: (baseIndex, others) => forwardMeter(guarded, clients, baseIndex, others),
    channel: createUsageChannel(env, meter),
  };
}

const definition: PluginDefinition = { kind: "built-in", name: "usage", attach };

/**
 * Records each client's usage under rules with `usage = true`. The Durable Objects need `usageObjects`.
 *
 * @example
 * export class KeyOwner extends createKeyOwner([usageObjects]) {}
 * const limiter = createLimiter({ plugins: [usage, api] });
 */
export const usage: BuiltInPlugin = definition;
