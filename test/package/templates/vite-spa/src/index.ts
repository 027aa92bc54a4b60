import { Hono } from "hono";

const app = new Hono<{ Bindings: CloudflareBindings }>();

app.all("/api/message", (c) => c.text("Hello Hono!"));

export default app;
