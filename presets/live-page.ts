/** The entry `onecount/live-page`. */
export { livePage } from "../plugins/dashboard/isolate.ts";
