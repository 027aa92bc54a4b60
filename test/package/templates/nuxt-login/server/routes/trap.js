export default defineEventHandler((event) => limiter.block("*", toWebRequest(event), "1h"));
