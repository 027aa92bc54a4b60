import { betterAuth } from "better-auth";
import { createLimiter } from "onecount";
import { createBetterAuthStorage } from "onecount/adapters";

export { KeyOwner } from "onecount";

const limiter = createLimiter({ rules: { auth: { match: false, limit: 100, window: "10s" } } });

export default {
  fetch(request: Request, env: { BETTER_AUTH_SECRET: string }): Promise<Response> {
    // Add your database and your other options here.
    const auth = betterAuth({
      baseURL: new URL(request.url).origin,
      secret: env.BETTER_AUTH_SECRET,
      emailAndPassword: { enabled: true },
      rateLimit: { enabled: true, customStorage: createBetterAuthStorage(limiter, "auth", { request }) },
      advanced: { ipAddress: { ipAddressHeaders: ["cf-connecting-ip"] } },
    });
    return auth.handler(request);
  },
};
