"use server";
import { headers } from "next/headers";
import { tryLogin } from "../lib/login";

export async function logIn(_state, form) {
  const request = new Request("http://action", { headers: await headers() });
  if (request.headers.has("x-action-forwarded")) return "Reload the page, and try again.";
  const { user, message } = await tryLogin(request, form);
  if (!user) return message;
  // Start the session here.
  return "Welcome";
}
