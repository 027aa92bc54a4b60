/** Selects the world of every virtual test: its latencies, the product's random numbers and the drawn traffic. */
export const SEED = Number(process.env.SEED ?? 1);

if (!Number.isSafeInteger(SEED)) {
  throw new Error(`SEED: expected an integer, got "${process.env.SEED}"`);
}
