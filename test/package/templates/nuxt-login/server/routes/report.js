export default defineEventHandler(() => limiter.limit("reports", "ann"));
