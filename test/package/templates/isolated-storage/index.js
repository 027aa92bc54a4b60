export default {
  async fetch(_request, env) {
    const visits = String(Number(await env.VISITS.get("count")) + 1);
    await env.VISITS.put("count", visits);
    return new Response(visits);
  },
};
