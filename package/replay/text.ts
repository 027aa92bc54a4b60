/** The answer as plain text: what each rule would do comes first. */
import { count, duration, number, table } from "../cli/columns.ts";
import { proposalText } from "../propose/words.ts";
import type { Answer, ClientStory, Counted, RuleAnswer } from "./report.ts";
import {
  clientName,
  denialLists,
  gapText,
  logWarnings,
  moment,
  quota,
  share,
  shown,
  used,
  verdict,
} from "./words.ts";

/** @param measured what was measured besides */
export function formatAnswer(answer: Answer, measured: readonly string[] = []): string {
  const parts = [
    answer.rules.map((rule) => `${nameOf(rule)} ${verdict(rule)}`).join("\n"),
    ...answer.rules.flatMap(ruleParts),
    ...measured,
    factsOf(answer),
    [...answer.gaps.map(gapText), ...answer.notes, ...logWarnings(answer)]
      .map((note) => `! ${note}`)
      .join("\n"),
    answer.proposal === undefined ? "" : proposalText(answer.proposal),
  ];
  return `${parts.filter((part) => part !== "").join("\n\n")}\n`;
}

const nameOf = (rule: RuleAnswer): string =>
  `${rule.name} (${quota(rule)}${rule.dormant === undefined ? "" : `; ${rule.dormant}`})`;

function ruleParts(rule: RuleAnswer): readonly string[] {
  const { most, nearest, limits, name } = rule;
  const others = rule.deniedClients - most.length;
  return [
    most.length === 0
      ? ""
      : [
          `${name}: who would be denied`,
          ...most.map((client) => deniedClient(client)),
          ...(others > 0 ? [`  … and ${count(others, "other client")}`] : []),
        ].join("\n\n"),
    nearest.length === 0
      ? ""
      : `${name}: who came closest without a denial\n\n${indented(table([["client", "used", "requests", "mostly"], ...nearest.map((client) => nearClient(client, rule))], 1, [3]))}`,
    limits.length < 2
      ? ""
      : `${name}: other limits\n\n${indented(table([["limit", "clients denied", "requests denied", ""], ...limitRows(rule)], 1, [3]))}`,
  ];
}

const indented = (text: string): string => text.replace(/^/gm, "  ");

function deniedClient({ key, requests, denied, denials, agents }: ClientStory): string {
  const lines = [`${clientName(key)}: ${number(denied)} of ${count(requests, "request")} denied`];
  for (const { title, paths, others } of denialLists(denials))
    lines.push(
      `  ${title}`,
      ...[...paths.map(times), ...(others === "" ? [] : [`  … ${others}`])].map(indented),
    );
  return indented([...lines, ...agents.map(({ text }) => `  ${shown(text)}`)].join("\n"));
}

const times = ({ text, requests }: Counted): string => `  ${number(requests)} × ${shown(text)}`;

const nearClient = (client: ClientStory, rule: RuleAnswer): readonly string[] => [
  clientName(client.key),
  used(client, rule),
  number(client.requests),
  shown(client.paths[0]?.text ?? ""),
];

const limitRows = ({ limits }: RuleAnswer): readonly (readonly string[])[] =>
  limits.map((row) => [
    quota(row),
    number(row.deniedClients),
    `${number(row.denied)} (${share(row.denied, row.requests)})`,
    row.own ? "the rule's own" : "",
  ]);

function factsOf({ log, slice, run, requests, clientCount }: Answer): string {
  const span = `${moment(slice.from)} on, within ${duration(slice.spanMs)}`;
  return [
    `log    ${shown(log.path)}: ${count(requests, "request")} of ${count(clientCount, "client")}, from ${span} (UTC)`,
    `rules  ${shown(run.rules)}`,
  ].join("\n");
}
