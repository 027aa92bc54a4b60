import { fail } from "@sveltejs/kit";
import { limiter } from "../../lib/server/limiter";
import { verifyPassword } from "../../lib/server/users";

export const actions = {
  async default({ request }) {
    const form = await request.formData();
    const email = String(form.get("email")).trim().toLowerCase();
    const { value: user, rejection } = await limiter.attempt(
      { "login-ip": request, "login-account": email },
      () => verifyPassword(email, String(form.get("password"))),
      { failed: (user) => !user },
    );
    if (rejection) return fail(429, { message: "Too many attempts." });
    if (!user) return fail(400, { message: "Wrong email or password." });
    // Start the session here.
    return { message: "Welcome" };
  },
};
