/** The core of the current code and of version 0.12.0, each as one object with the same exports. */
import { importPrevious, PREVIOUS } from "../../previous-release.ts";

export type Code = typeof import("../../../shared/isolate/announcements.ts") &
  typeof import("../../../shared/isolate/clients/clients.ts") &
  typeof import("../../../shared/isolate/request-decider.ts") &
  typeof import("../../../shared/keys/key.ts") &
  typeof import("../../../shared/owner/accounts.ts") &
  typeof import("../../../shared/protocol/announcements.ts") &
  typeof import("../../../shared/protocol/command-schema.ts") &
  typeof import("../../../shared/protocol/commands.ts") &
  typeof import("../../../shared/protocol/lease-codec.ts") &
  typeof import("../../../shared/rules/ids/rule-ids.ts") &
  typeof import("../../../shared/rules/rule.ts") &
  typeof import("../../../shared/rules/rule-set.ts");

const FILES = [
  ...[
    "isolate/announcements",
    "isolate/clients/clients",
    "isolate/request-decider",
    "keys/key",
    "owner/accounts",
  ],
  ...["protocol/announcements", "protocol/command-schema", "protocol/commands", "protocol/lease-codec"],
  ...["rules/ids/rule-ids", "rules/rule", "rules/rule-set"],
];

const load = async (importFile: (file: string) => Promise<object>): Promise<Code> =>
  Object.assign({}, ...(await Promise.all(FILES.map((name) => importFile(`shared/${name}.ts`)))));

export const current: Code = await load((file) => import(`../../../${file}`));

/** Without the Git history, this is the current code, and tests that need it skip themselves. */
export const previous: Code = PREVIOUS === undefined ? current : await load(importPrevious);
