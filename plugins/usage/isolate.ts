/** The isolate half of the usage plug-in. */
import type { BuiltInPlugin } from "../../worker/engine/hooks/plugin.ts";
import type { IsolateHooks, IsolateHost, PluginDefinition } from "../../worker/engine/hooks/plugin-hooks.ts";
import { createUsageChannel } from "./channel.ts";
import { UsageMeter } from "./meter.ts";

function attach({ env, isolate, clients: { rules }, labels, secrets }: IsolateHost): IsolateHooks {
  if (!rules.some((rule) => rule.usage === true)) {
    return {};
  }
  const meter = new UsageMeter(rules, isolate, secrets.keys, labels.getLabel);
  return { usage: meter, channel: createUsageChannel(env, meter) };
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
