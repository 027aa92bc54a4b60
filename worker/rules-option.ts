/**
 * The types of rules in code. They are loose enough to accept an imported `rules.json`, in which the compiler
 * types every text as `string`. The Worker validates the rules at runtime, and `docs/rules.md` lists the
 * valid values of each field.
 */
type List<T> = readonly T[] | undefined;
type Value = string | readonly string[] | undefined;
type Values = Readonly<Record<string, Value>> | undefined;
type MatchValues =
  | Readonly<Record<string, Value | { readonly like: string | readonly string[] }>>
  | undefined;

export interface MatchOption {
  readonly path?: string | List<string>;
  readonly methods?: List<string>;
  readonly hosts?: List<string>;
  readonly headers?: MatchValues;
  readonly query?: MatchValues;
  readonly country?: List<string>;
  readonly asn?: List<number>;
}

/** One rule. `name`, `limit` and `window` are required. */
export interface RuleOption {
  readonly name?: string;
  readonly match?: false | (MatchOption & { readonly not?: MatchOption | undefined }) | undefined;
  readonly key?: List<string>;
  readonly missing?: string | undefined;
  readonly ipv6_prefix?: number | undefined;
  readonly limit?: number;
  readonly limits?:
    | Readonly<Record<string, string | number | Readonly<Record<string, number | undefined>> | undefined>>
    | undefined;
  readonly window?: string;
  readonly time_zone?: string | undefined;
  readonly threshold?: number | string | undefined;
  readonly excess_max?: number | undefined;
  readonly lease?: number | string | undefined;
  readonly grace?: number | string | undefined;
  readonly algorithm?: string | undefined;
  readonly hold_max?: string | undefined;
  readonly burst?: number | undefined;
  readonly cost?:
    | number
    | { readonly by: string; readonly max: number; readonly hold?: number | undefined }
    | undefined;
  readonly count?:
    | {
        readonly status?: number | string | List<number | string> | undefined;
        readonly headers?: Values | undefined;
      }
    | undefined;
  readonly block_for?: string | List<string>;
  readonly warn_at?: number | undefined;
  readonly over?: string | undefined;
  readonly wait_max?: string | undefined;
  readonly owners?: number | undefined;
  readonly on_failure?: string | undefined;
  readonly deadline?: string | undefined;
  readonly align?: string | undefined;
  readonly strict?: boolean | number | undefined;
  readonly spread?: string | undefined;
  readonly mode?: string | undefined;
  readonly usage?: boolean | undefined;
  readonly allow?: List<string>;
  readonly deny?: List<string>;
  readonly candidate?: { readonly limit: number; readonly window: string } | undefined;
  readonly action?:
    | {
        readonly kind: string;
        readonly status?: number | undefined;
        readonly body?: string | undefined;
        readonly content_type?: string | undefined;
        readonly header?: string | undefined;
      }
    | undefined;
}

/** A list of rules, an object as in a rules file, or either as JSON text. */
export type RulesOption =
  | string
  | readonly RuleOption[]
  | { readonly rules: readonly RuleOption[] }
  | { readonly RULES: readonly RuleOption[] };
