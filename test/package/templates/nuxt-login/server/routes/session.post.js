import { tryLogin } from "../utils/login";

export default defineEventHandler(async (event) => {
  const request = toWebRequest(event);
  const { user, message } = await tryLogin(request, await request.formData());
  if (!user) return message;
  // Start the session here.
  return "Welcome";
});
