/** Describes a change to a Wrangler configuration, independently of the file format. */
import { isTable } from "../../../shared/rules/parsing/rule-schema.ts";

export interface ConfigChange {
  readonly at: readonly string[];
  readonly value: unknown;
  /**
   * If true, the value is appended to the array at the key path `at`. Otherwise it replaces the value there.
   */
  readonly isItem?: boolean;
}

type Table = Readonly<Record<string, unknown>>;

/** Returns a copy of the configuration with the change applied. */
export function applyConfigChange(config: Table, { at, value, isItem }: ConfigChange): Table {
  const [key = "", ...rest] = at;
  const current = config[key];
  if (rest.length > 0) {
    return {
      ...config,
      [key]: applyConfigChange(isTable(current) ? current : {}, {
        at: rest,
        value,
        ...(isItem && { isItem }),
      }),
    };
  }
  if (!isItem) {
    return { ...config, [key]: value };
  }
  return { ...config, [key]: [...(Array.isArray(current) ? current : []), value] };
}

/** Wraps a value in one object per key: `["exports", "KeyOwner"]` gives `{ exports: { KeyOwner: … } }`. */
export const nestUnderKeys = (keys: readonly string[], value: unknown): unknown =>
  keys.reduceRight((inner, key) => ({ [key]: inner }), value);

export const getValueAt = (config: unknown, at: readonly (string | number)[]): unknown =>
  at.reduce<unknown>((value, key) => (isTable(value) ? value[key] : undefined), config);
