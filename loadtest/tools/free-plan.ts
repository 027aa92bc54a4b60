/** `node loadtest/tools/free-plan.ts LOG`: what a site takes of the Free plan that has as many requests as that allows. */

import { FREE_PLAN } from "../../cli/check/prices.ts";
import type { LogEntry } from "../../cli/logs/entry.ts";
import { readLogs } from "../../cli/logs/read.ts";
import { formatNumber, formatTable } from "../../cli/terminal/columns.ts";
import { withProgress } from "../../cli/terminal/progress.ts";
import { fail, parseOptions, runCli } from "../../cli/terminal/run.ts";
import { parseRules } from "../../shared/rules/rule.ts";
import { dayOf, playDay, type Site } from "../replay/busy-day.ts";

const SITE: Site = { requests: FREE_PLAN.requests, isolates: 30, spread: 3 };
const RULES = [
  { name: "60 a minute", limit: 60, window: "1m", threshold: 4 },
  { name: "300 an hour", limit: 300, window: "1h", threshold: 4 },
  { name: "300 an hour, threshold = 1", limit: 300, window: "1h", threshold: 1 },
];

const HELP = `node loadtest/tools/free-plan.ts LOG

Lays the days of an access log over each other until there are ${formatNumber(SITE.requests)} requests a day, and says what the limiter
takes of the Free plan with one rule for all of them. There are ${SITE.isolates} isolates, and each client comes to ${SITE.spread}.
`;

void runCli(async () => {
  const { positionals } = parseOptions({}, HELP, 1);
  const log = positionals[0] ?? fail("which log? node loadtest/tools/free-plan.ts LOG (see --help)");
  const entries: LogEntry[] = [];
  await readLogs([log], {}, (entry) => void entries.push(entry));
  const day = dayOf(entries, SITE.requests);
  const rows = [["rule for all requests", "requests to objects", "rows written"]];
  const { rules } = parseRules(RULES.map((rule) => ({ ...rule, name: `rule${RULES.indexOf(rule)}` })));
  await withProgress(
    (done) => `free-plan: ${done} of ${rules.length} rules played`,
    async (progress) => {
      for (const [index, rule] of rules.entries()) {
        const { objectRequests, rowsWritten } = await playDay(day, rule, SITE);
        rows.push([RULES[index]?.name ?? "", formatNumber(objectRequests), formatNumber(rowsWritten)]);
        progress(index + 1);
      }
    },
  );
  console.log(
    formatTable(
      [
        ...rows,
        ["the plan has", formatNumber(FREE_PLAN.objectRequests), formatNumber(FREE_PLAN.rowsWritten)],
      ],
      1,
    ),
  );
});
