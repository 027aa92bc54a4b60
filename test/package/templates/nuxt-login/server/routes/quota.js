export default defineEventHandler((event) => limiter.peek("login-ip", toWebRequest(event)));
