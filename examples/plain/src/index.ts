import { createLimiter } from "onecount";

export { KeyOwner } from "onecount";

// Without options, the limiter reads its rules from wrangler.toml.
const limiter = createLimiter();

export default limiter.protect({
  fetch(request) {
    return new Response(`hello from ${new URL(request.url).pathname}\n`);
  },
});
