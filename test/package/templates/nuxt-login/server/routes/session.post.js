import { limiter } from "../utils/limiter";
import { verifyPassword } from "../utils/users";

export default defineEventHandler(async (event) => {
  const request = toWebRequest(event);
  const form = await request.formData();
  const email = String(form.get("email")).trim().toLowerCase();
  const { value: user, rejection } = await limiter.attempt(
    { "login-ip": request, "login-account": email },
    () => verifyPassword(email, String(form.get("password"))),
    { failed: (user) => !user },
  );
  if (rejection) return "Too many attempts.";
  if (!user) return "Wrong email or password.";
  // Start the session here.
  return "Welcome";
});
