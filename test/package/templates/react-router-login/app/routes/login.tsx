import { useEffect, useState } from "react";
import { Form } from "react-router";
import { limiter } from "../.server/limiter";
import { verifyPassword } from "../.server/users";
import type { Route } from "./+types/login";

export async function action({ request }: Route.ActionArgs) {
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
}

export default function Login({ actionData }: Route.ComponentProps) {
  const [isReady, setReady] = useState(false);
  useEffect(() => setReady(true), []);
  return (
    <Form method="post">
      <input name="email" />
      <input name="password" />
      <button disabled={!isReady}>Log in</button>
      <p>{actionData}</p>
    </Form>
  );
}
