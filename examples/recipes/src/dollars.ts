/**
 * Each API key may spend $10 a month on a language model. Costs are whole numbers, so they are counted in hundredths of a cent. The
 * site has to refuse keys that it does not know, and to ask for no answer that may cost more than HOLD.
 */
import { withRateLimit } from "onecount";

export { KeyOwner } from "onecount";

const DOLLAR = 10_000;
/** Dollars for a million tokens. */
const PRICE = { input: 3, output: 15 };
/** A request holds this until its answer tells the cost, and pays it if the answer does not. */
const HOLD = DOLLAR / 2;

interface Answer {
  readonly usage?: { readonly input_tokens: number; readonly output_tokens: number };
}

export default withRateLimit((request) => fetch(request), {
  rules: [
    {
      name: "budget",
      key: ["header:authorization"],
      missing: "deny",
      limit: 10 * DOLLAR,
      window: "month",
      threshold: 1,
    },
  ],
  costOf: () => HOLD,
  async costAfter(response, _request, body) {
    if (!response.ok) return 0;
    const usage = ((await body.json()) as Answer | undefined)?.usage;
    if (usage === undefined) return undefined;
    return Math.ceil(
      ((usage.input_tokens * PRICE.input + usage.output_tokens * PRICE.output) * DOLLAR) / 1e6,
    );
  },
});
