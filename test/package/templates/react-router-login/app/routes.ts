import { route } from "@react-router/dev/routes";

export default [
  route("login", "routes/login.tsx"),
  route("quota", "routes/quota.js"),
  route("trap", "routes/trap.js"),
  route("api/items", "routes/items.js"),
];
