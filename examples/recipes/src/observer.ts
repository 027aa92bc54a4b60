/** Sends every decision to your own telemetry, here a dataset of Analytics Engine. An observer cannot change a decision or fail a request. */
import { type Observer, withRateLimit } from "onecount/core";

export { KeyOwner } from "onecount/core";

interface Env {
  DECISIONS: AnalyticsEngineDataset;
}

const telemetry: Observer<Env> = {
  name: "telemetry",
  onDecision({ allowed, rule, keyHash, cost, pop }, env) {
    const outcome = allowed ? "allowed" : "rejected";
    env.DECISIONS.writeDataPoint({ indexes: [keyHash], blobs: [rule, outcome, pop], doubles: [cost] });
  },
};

export default withRateLimit((request) => fetch(request), {
  rules: [{ name: "site", limit: 20, window: "1m" }],
  plugins: [telemetry],
});
