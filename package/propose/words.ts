/** A proposal in words, for the terminal and the replay's page. */
import { figuresText, paceText } from "../../shared/proposals/limit.ts";
import { count } from "../cli/columns.ts";
import type { NamedCrawler, NamedSuspect, Proposal, ProposedRule } from "./proposal.ts";

export interface Item {
  readonly head: string;
  readonly lines: readonly string[];
}

export interface Section {
  readonly title: string;
  readonly items: readonly Item[];
}

export function sectionsOf({ rules, suspects, suspectCount, crawlers, notes }: Proposal): readonly Section[] {
  const plain = (head: string): Item => ({ head, lines: [] });
  const others = suspectCount - suspects.length;
  const more = others > 0 ? [plain(`… and ${count(others, "other client")}`)] : [];
  return [
    { title: "who is no person, and why", items: [...suspects.map(suspectItem), ...more] },
    { title: "crawlers of search engines", items: crawlerItems(crawlers) },
    { title: "proposed rules", items: [...rules.map(ruleItem), ...notes.map(plain)] },
  ].filter(({ items }) => items.length > 0);
}

const suspectItem = ({ client, requests, reasons, deniedBy }: NamedSuspect): Item => ({
  head: `${client}: ${count(requests, "request")}, ${deniedBy.length === 0 ? "within the proposed limits" : `over the proposed ${deniedBy.length === 1 ? "limit" : "limits"} of ${deniedBy.join(", ")}`}`,
  lines: reasons.map(({ kind, text }) => `${kind}: ${text}`),
});

function crawlerItems(crawlers: readonly NamedCrawler[]): readonly Item[] {
  const verified = crawlers
    .filter(({ networks }) => networks.length > 0)
    .map(({ name, requests, networks }) => ({
      head: `${name}: ${count(requests, "request")}, verified by its published networks`,
      lines: [
        `a rule lets it pass with allow = ${JSON.stringify(networks)}; proposed rules have that where it is needed`,
      ],
    }));
  const others = crawlers.filter(({ networks }) => networks.length === 0).map(({ name }) => name);
  if (others.length === 0) return verified;
  const line =
    "the limits leave them room. To let one pass, put the networks that its owner publishes into allow";
  return [
    ...verified,
    { head: `${others.join(", ")}: not verified, as anybody can take these names`, lines: [line] },
  ];
}

const ruleItem = (rule: ProposedRule): Item => ({
  head: `${rule.name}: ${paceText(rule.limit, rule.windowMs)} (${rule.what})`,
  lines: [
    figuresText(rule),
    ...(rule.busiest === undefined ? [] : [`that honest client is ${rule.busiest}`]),
    ...(rule.doubts.length === 0
      ? []
      : [`begin with mode = "shadow", as ${rule.doubts.join(", and ").replaceAll("and the log ", "and ")}`]),
  ],
});

export const pasteTitle = ({ file, under }: Proposal): string =>
  `to paste into ${file}${under === undefined ? "" : ` under "${under}"`}, in place of rules for the same requests ` +
  "(or let onecount init LOG add them)";

/** The reasons, without the rules' text. */
export const reasonsText = (proposal: Proposal): string =>
  sectionsOf(proposal)
    .map(({ title, items }) => {
      const lines = items.flatMap(({ head, lines }) => [`  ${head}`, ...lines.map((line) => `    ${line}`)]);
      return `${title}\n\n${lines.join("\n")}`;
    })
    .join("\n\n");

export const proposalText = (proposal: Proposal): string =>
  [reasonsText(proposal), ...(proposal.text === "" ? [] : [`${pasteTitle(proposal)}:`, proposal.text])].join(
    "\n\n",
  );
