/**
 * Health checks count apart, so a monitor is not denied for what others at its address ask for. They have a limit, too, or `/health` would
 * be a free way to load the site. It is never closed, so a fault of the limiter does not look like one of the site.
 */
import { withRateLimit } from "onecount";

export { KeyOwner } from "onecount";

const health = { path: "/health", methods: ["GET", "HEAD"] };

export default withRateLimit((request) => fetch(request), {
  rules: [
    { name: "site", match: { not: health }, limit: 20, window: "1m" },
    { name: "health", match: health, limit: 120, window: "1m", on_failure: "open" },
  ],
});
