/** Configurations of Workers, and the rules check in their projects. */
import { checkRules } from "../../../cli/check/command.ts";
import { type Files, Ran, write } from "../project.ts";

export const BINDINGS = [
  { name: "KEY_OWNER", class_name: "KeyOwner" },
  { name: "REGION_HUB", class_name: "RegionHub" },
];
export const MIGRATIONS = [{ tag: "v1", new_sqlite_classes: ["KeyOwner", "RegionHub"] }];
/** Both, as a wrangler.toml begins with them. */
export const OBJECTS_TOML = `
[[durable_objects.bindings]]
name = "KEY_OWNER"
class_name = "KeyOwner"
[[durable_objects.bindings]]
name = "REGION_HUB"
class_name = "RegionHub"
[[migrations]]
tag = "v1"
new_sqlite_classes = ["KeyOwner", "RegionHub"]
`;

/** Writes files and runs the command. */
export function check(files: Files = {}, ...args: string[]): Ran {
  write(files);
  const ran = new Ran();
  try {
    return ran.ended(checkRules(args, "onecount check"));
  } catch (error) {
    return ran.failed(error);
  }
}
