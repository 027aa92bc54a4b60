/**
 * Gives health checks their own counter, so that other traffic from a monitor's IP address cannot use up its quota. They still have a
 * limit, because `/health` could otherwise be used to overload the origin. The rule fails open, so that a failure of the limiter does not
 * look like an outage of the site.
 */
import { createLimiter } from "onecount";

export { KeyOwner } from "onecount";

const health = { path: "/health", methods: ["GET", "HEAD"] } as const;

const limiter = createLimiter({
  rules: {
    site: { match: { not: health }, limit: 20, window: "1m" },
    health: { match: health, limit: 120, window: "1m", on_failure: "open" },
  },
});

export default limiter.protect((request) => fetch(request));
