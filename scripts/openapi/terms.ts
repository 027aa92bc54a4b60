/** Links the terms in the generated reference to their definitions. Readers jump to one section, so each section has its own links. */

/** The pattern of each term, and the location of its definition relative to the reference page. */
const TERMS: readonly (readonly [pattern: string, target: string])[] = [
  ["isolates?", "../concepts/how-it-works.md#isolates-owners-and-hubs"],
  ["owners?", "../concepts/how-it-works.md#isolates-owners-and-hubs"],
  ["leases?", "../concepts/how-it-works.md#leases"],
  ["claimed", "../concepts/how-it-works.md#claims"],
  ["threshold", "../concepts/how-it-works.md#the-local-allowance"],
  ["overshoot", "../concepts/accuracy.md#maximum-overshoot"],
  ["idempotency key", "../guides/paid-api.md#idempotency-keys"],
  ["reservations?", "http-api.md#reservations"],
  ["usage report|[Uu]sage records", "http-api.md#usage"],
  ["anchor", "../guides/plans-and-quotas.md#reset-on-each-customers-billing-day"],
  ["billing periods?", "../guides/plans-and-quotas.md#choose-when-the-quota-resets"],
  ["calendar window", "../guides/plans-and-quotas.md#choose-when-the-quota-resets"],
  ["credits", "../guides/paid-api.md#sell-credits"],
  ["top-ups?", "../guides/paid-api.md#add-quota-for-one-period"],
  ["plans?", "rules.md#plans"],
  ["shadow mode", "rules.md#trying-a-rule"],
  ["quota warning", "rules.md#quota-warnings"],
  ["token bucket", "rules.md#windows-and-algorithms"],
  ["overrides?", "rules.md#which-limit-applies"],
  ["audit log", "messages.md#audit"],
  ["KEY_DISPLAY|KEY_SECRET|DENIED_DETAILS", "configuration.md#variables"],
  ["JURISDICTION", "configuration.md#data-location"],
  ["rule(?:'s)? id", "rules.md#edit-a-rule"],
  ["temporary (?:rule )?changes?", "../operations/dashboard.md#change-a-rule-without-a-deploy"],
  ["plug-in", "configuration.md#plug-ins"],
];

/** Matches a code span, which must stay unchanged, or a term. Each term has one capture group. */
const TERM_PATTERN = new RegExp(`\`[^\`]*\`|\\b(?:${TERMS.map(([term]) => `(${term})`).join("|")})\\b`, "g");

/** Returns a function for the texts of one section. It links the first use of each term. */
export function createTermLinker(): (text?: string) => string {
  const linked = new Set<number>();
  return (text = "") =>
    text.replace(TERM_PATTERN, (match: string, ...groups: unknown[]) => {
      const index = groups.indexOf(match);
      const target = TERMS[index]?.[1];
      if (target === undefined || linked.has(index)) {
        return match;
      }
      linked.add(index);
      return `[${match}](${target})`;
    });
}
