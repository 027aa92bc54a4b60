import { fail } from "@sveltejs/kit";
import { tryLogin } from "../../lib/server/login";

export const actions = {
  async default({ request }) {
    const { user, message } = await tryLogin(request, await request.formData());
    if (!user) return fail(400, { message });
    // Start the session here.
    return { message: "Welcome" };
  },
};
