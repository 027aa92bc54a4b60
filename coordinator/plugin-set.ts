/** The plug-ins of one Durable Object class. It also logs missing and failing plug-ins, each once per isolate. */

import { describeFault } from "../shared/fault.ts";
import { formatMissingPluginError } from "../shared/protocol/missing-plugin.ts";
import { escapeUnsafe } from "../shared/quote.ts";
import type { ObjectPlugin } from "./object-plugin.ts";
import type { ObjectPluginDefinition, ObjectPluginName } from "./plugin.ts";

export class ObjectPluginSet {
  readonly #byName = new Map<ObjectPluginName, ObjectPluginDefinition>();
  readonly #logged = new Set<string>();

  /** @param caller the public function that received the list, for error messages */
  constructor(plugins: readonly ObjectPlugin[], caller: string) {
    if (!Array.isArray(plugins)) {
      throw new TypeError(
        `${caller}: expected an array of plug-ins, such as usageObjects from "onecount/usage"`,
      );
    }
    for (const [index, plugin] of plugins.entries()) {
      if (plugin?.kind !== "objects") {
        throw new TypeError(
          `${caller}: plugins[${index}]: expected the Durable Object half of a plug-in, such as usageObjects from "onecount/usage"`,
        );
      }
      this.#add(plugin);
    }
  }

  #add(plugin: ObjectPluginDefinition): void {
    for (const required of plugin.requires ?? []) {
      this.#add(required);
    }
    this.#byName.set(plugin.name, plugin);
  }

  get isEmpty(): boolean {
    return this.#byName.size === 0;
  }

  /** Lists the plug-ins, each after those that it requires. */
  list(): Iterable<ObjectPluginDefinition> {
    return this.#byName.values();
  }

  get(name: ObjectPluginName): ObjectPluginDefinition | undefined {
    return this.#byName.get(name);
  }

  /** Calls `hook` for each plug-in. Never throws, so that an observer cannot fail the work that it observes. */
  notify(hook: (plugin: ObjectPluginDefinition) => void): void {
    for (const plugin of this.list()) {
      try {
        hook(plugin);
      } catch (error) {
        this.#logOnce("plugin-failed", plugin.name, describeFault(error));
      }
    }
  }

  /** Logs that a call or stored data needs a plug-in that this class lacks. Returns the logged message. */
  reportMissing(name: ObjectPluginName): string {
    const message = formatMissingPluginError(name);
    this.#logOnce("missing-plugin", name, { error: message });
    return message;
  }

  /** Fails a call that cannot be answered without the plug-in. */
  throwMissing(name: ObjectPluginName): never {
    throw new Error(this.reportMissing(name));
  }

  #logOnce(event: string, plugin: ObjectPluginName, details: { readonly error: string }): void {
    const id = `${event} ${plugin}`;
    if (this.#logged.has(id)) {
      return;
    }
    this.#logged.add(id);
    console.error(escapeUnsafe(JSON.stringify({ event, plugin, ...details })));
  }
}
