"use server";
import { headers } from "next/headers";
import { limiter } from "../lib/limiter";
import { verifyPassword } from "../lib/users";

export async function logIn(_state, form) {
  const request = new Request("http://action", { headers: await headers() });
  if (request.headers.has("x-action-forwarded")) return "Reload the page, and try again.";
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
}
