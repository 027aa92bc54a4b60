/**
 * Lets each API key spend $10 per month on a language model. Costs must be integers, so the unit is a hundredth of a cent.
 * Your origin must reject unknown API keys, and must not generate a response that costs more than MAX_COST.
 */
import { createLimiter } from "onecount";

export { KeyOwner } from "onecount";

const DOLLAR = 10_000;
/** Dollars per million tokens. */
const PRICE = { input: 3, output: 15 };
/** Each request reserves this much. It is charged in full if the response reports no usage. */
const MAX_COST = DOLLAR / 2;

const limiter = createLimiter({
  rules: {
    budget: {
      key: ["header:authorization"],
      missing: "deny",
      limit: 10 * DOLLAR,
      window: "month",
      threshold: 1,
    },
  },
});

interface Completion {
  readonly usage?: { readonly input_tokens: number; readonly output_tokens: number };
}

export default limiter.protect((request) => fetch(request), {
  cost: () => MAX_COST,
  async costAfter(response, _request, { body }) {
    if (!response.ok) return 0;
    const usage = ((await body.json()) as Completion | undefined)?.usage;
    if (usage === undefined) return undefined;
    return Math.ceil(
      ((usage.input_tokens * PRICE.input + usage.output_tokens * PRICE.output) * DOLLAR) / 1e6,
    );
  },
});
