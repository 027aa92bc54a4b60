/**
 * Rule names as clients see them. The `RateLimit` header ignores case, so names that differ only in case
 * would collide. All but the first of them get a numeric suffix.
 */
interface NamedRule {
  readonly name: string;
  /** The name that clients see. It is absent if it equals `name`. */
  readonly displayName?: string;
}

export function assignDisplayNames<T extends NamedRule>(rules: readonly T[]): readonly T[] {
  const names = new Set(rules.map(({ name }) => name));
  const taken = new Set(Array.from(names, (name) => name.toLowerCase()));
  if (taken.size === names.size) {
    return rules;
  }
  const seen = new Set<string>();
  const displayNames = new Map<string, string>();
  for (const name of names) {
    const lowerCase = name.toLowerCase();
    if (!seen.has(lowerCase)) {
      seen.add(lowerCase);
      continue;
    }
    let suffix = 2;
    while (taken.has(`${lowerCase}-${suffix}`)) {
      suffix += 1;
    }
    taken.add(`${lowerCase}-${suffix}`);
    displayNames.set(name, `${name}-${suffix}`);
  }
  return rules.map((rule) => {
    const displayName = displayNames.get(rule.name);
    return displayName === undefined ? rule : { ...rule, displayName };
  });
}
