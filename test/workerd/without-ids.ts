/**
 * Takes wrangler.toml's RULE_IDS away. Tests share their objects and give different rules one name, so with stable ids they would
 * share counters and rule changes. A test that wants stable ids passes `RULE_IDS: {}` and a name of its own.
 */
import { env } from "cloudflare:workers";

Reflect.deleteProperty(env, "RULE_IDS");
