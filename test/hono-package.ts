/** The folder in node_modules that the projects `workerd` and `package` use as Hono. `hono` is version 4. */
export const HONO_PACKAGE: string = process.env.TEST_HONO ?? "hono";
