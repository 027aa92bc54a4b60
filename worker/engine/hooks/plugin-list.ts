/** Validates the option `plugins`, and describes the plug-ins that a configuration lacks. */
import { quote } from "../../../shared/quote.ts";
import type { Rule } from "../../../shared/rules/rule.ts";
import type { BuiltInPlugin, Observer, Plugin } from "./plugin.ts";
import type { PluginDefinition } from "./plugin-hooks.ts";

/** The valid plug-ins of a limiter. */
export interface PluginList {
  readonly builtIn: readonly PluginDefinition[];
  readonly observers: readonly Observer[];
  /** A message for each entry that was skipped. */
  readonly problems: readonly string[];
}

const isBuiltIn = (value: unknown): value is PluginDefinition =>
  (value as Partial<BuiltInPlugin> | null | undefined)?.kind === "built-in";

function isObserver(value: unknown): value is Observer {
  const { name, onDecision } = (value ?? {}) as Partial<Observer>;
  return typeof name === "string" && name !== "" && typeof onDecision === "function";
}

/**
 * Combines the option `plugins` with the plug-ins of a preset. A plug-in that is listed twice runs once.
 * @param option the option as the application passed it
 */
export function parsePlugins(option: unknown, preset: readonly Plugin[] = []): PluginList {
  const listed: readonly unknown[] = Array.isArray(option) ? option : [];
  const problems = listed.flatMap((value, index) =>
    isBuiltIn(value) || isObserver(value)
      ? []
      : `options, plugins[${index}]: expected a plug-in such as usage from "onecount/usage", or an observer with a name and an ` +
        "onDecision function. Values such as usageObjects belong in createKeyOwner",
  );
  if (option !== undefined && !Array.isArray(option)) {
    problems.push("options, plugins: expected an array, such as [usage]");
  }

  const all = [...new Set([...preset, ...listed])];
  const builtIn = all.filter(isBuiltIn);
  const isRedundant = ({ name }: PluginDefinition, index: number): boolean =>
    builtIn.some((other, at) => other.includes === name || (other.name === name && at < index));
  return {
    builtIn: builtIn.filter((plugin, index) => !isRedundant(plugin, index)),
    observers: all.filter(isObserver),
    problems,
  };
}

export const hasPlugin = ({ builtIn }: PluginList, name: BuiltInPlugin["name"]): boolean =>
  builtIn.some((plugin) => plugin.name === name);

/** Returns the handler of the plug-in that serves HTTP requests, if there is one. */
export const findRequestHandler = ({ builtIn }: PluginList): PluginDefinition["serve"] =>
  builtIn.find(({ serve }) => serve !== undefined)?.serve;

/** @param subject what needs the plug-in */
export const describeMissingPlugin = (subject: string, name: BuiltInPlugin["name"]): string =>
  `${subject} needs the ${name} plug-in: import { ${name} } from "onecount/${name}", or from "onecount/site" if ` +
  "createLimiter comes from there, and add it to the option plugins";

/** Lists the invalid entries, and the plug-ins that a rule or another plug-in needs but that are not listed. */
export function findPluginProblems(plugins: PluginList, rules: readonly Rule[]): readonly string[] {
  const unmetered = hasPlugin(plugins, "usage") ? [] : rules.filter(({ usage }) => usage === true);
  return [
    ...plugins.problems,
    ...Array.from(
      new Set(unmetered.map(({ name }) => name)),
      (name) =>
        `${describeMissingPlugin(`rule ${quote(name)}: usage = true`, "usage")}. Until then the rule limits requests, but records no usage`,
    ),
    ...plugins.builtIn.flatMap(({ name, requires = [] }) =>
      requires
        .filter((required) => !hasPlugin(plugins, required))
        .map((required) => describeMissingPlugin(`the ${name} plug-in`, required)),
    ),
  ];
}
