import { useEffect, useState } from "react";
import { Form } from "react-router";
import { tryLogin } from "../.server/login";
import type { Route } from "./+types/login";

export async function action({ request }: Route.ActionArgs) {
  const { user, message } = await tryLogin(request, await request.formData());
  return user ? "Welcome" : message;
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
