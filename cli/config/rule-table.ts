/** A rule's raw configuration, by field name. */
export type RuleTable = Readonly<Record<string, unknown>>;
