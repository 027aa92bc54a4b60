/** Above this mean, the sum would be slow and would underflow. A logistic curve is then within 0.02 of it. */
const SUMMED_MEAN_MAX = 100;

/** Returns the probability of at least `count` random arrivals, where `mean` are expected. */
export function getPoissonTail(mean: number, count: number): number {
  if (mean > SUMMED_MEAN_MAX) {
    return 1 / (1 + Math.exp((1.7 * (count - 0.5 - mean)) / Math.sqrt(mean)));
  }
  let tail = 1;
  for (let arrivals = 0, term = Math.exp(-mean); arrivals < count && term > 0; arrivals++) {
    tail -= term;
    term *= mean / (arrivals + 1);
  }
  return Math.max(0, tail);
}
