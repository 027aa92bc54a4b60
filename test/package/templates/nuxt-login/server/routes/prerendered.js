export default defineEventHandler(() => limiter.limit("reports", "build"));
