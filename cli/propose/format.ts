/** Formats a proposal for the terminal and for the replay's page. */
import { formatProposalStats, formatRate } from "../../shared/proposals/limit.ts";
import { formatCount } from "../terminal/columns.ts";
import type { CrawlerSummary, Proposal, ProposedRule, SuspectSummary } from "./proposal.ts";

export interface ProposalItem {
  readonly head: string;
  readonly lines: readonly string[];
}

export interface ProposalSection {
  readonly title: string;
  readonly items: readonly ProposalItem[];
}

export function buildProposalSections({
  rules,
  suspects,
  suspectCount,
  crawlers,
  notes,
}: Proposal): readonly ProposalSection[] {
  const toPlainItem = (head: string): ProposalItem => ({ head, lines: [] });
  const omitted = suspectCount - suspects.length;
  const more = omitted > 0 ? [toPlainItem(`… and ${formatCount(omitted, "other client")}`)] : [];
  return [
    { title: "who is no person, and why", items: [...suspects.map(toSuspectItem), ...more] },
    { title: "crawlers of search engines", items: toCrawlerItems(crawlers) },
    { title: "proposed rules", items: [...rules.map(toRuleItem), ...notes.map(toPlainItem)] },
  ].filter(({ items }) => items.length > 0);
}

const toSuspectItem = ({ client, requests, reasons, deniedBy }: SuspectSummary): ProposalItem => ({
  head: `${client}: ${formatCount(requests, "request")}, ${deniedBy.length === 0 ? "within the proposed limits" : `over the proposed ${deniedBy.length === 1 ? "limit" : "limits"} of ${deniedBy.join(", ")}`}`,
  lines: reasons.map(({ kind, text }) => `${kind}: ${text}`),
});

function toCrawlerItems(crawlers: readonly CrawlerSummary[]): readonly ProposalItem[] {
  const verified = crawlers
    .filter(({ networks }) => networks.length > 0)
    .map(({ name, requests, networks }) => ({
      head: `${name}: ${formatCount(requests, "request")}, verified by its published networks`,
      lines: [
        `a rule lets it pass with allow = ${JSON.stringify(networks)}; proposed rules have that where it is needed`,
      ],
    }));
  const unverified = crawlers.filter(({ networks }) => networks.length === 0).map(({ name }) => name);
  if (unverified.length === 0) return verified;
  const line =
    "the limits leave them room. To let one pass, put the networks that its owner publishes into allow";
  return [
    ...verified,
    { head: `${unverified.join(", ")}: not verified, as anybody can take these names`, lines: [line] },
  ];
}

const toRuleItem = (rule: ProposedRule): ProposalItem => ({
  head: `${rule.name}: ${formatRate(rule.limit, rule.windowMs)} (${rule.what})`,
  lines: [
    formatProposalStats(rule),
    ...(rule.busiest === undefined ? [] : [`that honest client is ${rule.busiest}`]),
    ...(rule.doubts.length === 0
      ? []
      : [`begin with mode = "shadow", as ${rule.doubts.join(", and ").replaceAll("and the log ", "and ")}`]),
  ],
});

export const formatPasteTitle = ({ file, under }: Proposal): string =>
  `to paste into ${file}${under === undefined ? "" : ` under "${under}"`}, in place of rules for the same requests ` +
  "(or let onecount init LOG add them)";

/** Formats the reasons for a proposal, without the rules' configuration snippet. */
export const formatProposalReasons = (proposal: Proposal): string =>
  buildProposalSections(proposal)
    .map(({ title, items }) => {
      const lines = items.flatMap(({ head, lines }) => [`  ${head}`, ...lines.map((line) => `    ${line}`)]);
      return `${title}\n\n${lines.join("\n")}`;
    })
    .join("\n\n");

export const formatProposal = (proposal: Proposal): string =>
  [
    formatProposalReasons(proposal),
    ...(proposal.text === "" ? [] : [`${formatPasteTitle(proposal)}:`, proposal.text]),
  ].join("\n\n");
