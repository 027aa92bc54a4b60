/** Formats a proposal for the terminal and for the replay's page. */
import { formatRate } from "../../../shared/proposals/format.ts";
import { formatCount, formatNumber } from "../../terminal/columns.ts";
import type { CrawlerSummary, Proposal, ProposedRule, SuspectSummary } from "./proposal.ts";
import type { SuspicionReason } from "./suspicion.ts";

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
    { title: "Suspected abusers", items: [...suspects.map(toSuspectItem), ...more] },
    { title: "Search engine crawlers", items: toCrawlerItems(crawlers) },
    {
      title: "Outliers: over a proposed limit, but not clearly abusive",
      items: rules.flatMap(toOutlierItems),
    },
    { title: "Proposed rules", items: [...rules.map(toRuleItem), ...notes.map(toPlainItem)] },
  ].filter(({ items }) => items.length > 0);
}

const REASON_LABELS: Readonly<Record<SuspicionReason["kind"], string>> = {
  failures: "failures",
  repetition: "repetition",
  pace: "rate",
  breadth: "paths",
  agent: "user agent",
  "no nights": "no pause",
};

const toSuspectItem = ({ client, requests, reasons, deniedBy }: SuspectSummary): ProposalItem => ({
  head: `${client}: ${formatCount(requests, "request")}, ${deniedBy.length === 0 ? "within the proposed limits" : `over the proposed ${deniedBy.length === 1 ? "limit" : "limits"} of ${deniedBy.join(", ")}`}`,
  lines: reasons.map(({ kind, text }) => `${REASON_LABELS[kind]}: ${text}`),
});

function toCrawlerItems(crawlers: readonly CrawlerSummary[]): readonly ProposalItem[] {
  const verified = crawlers
    .filter(({ networks }) => networks.length > 0)
    .map(({ name, requests, networks }) => ({
      head: `${name}: ${formatCount(requests, "request")}, verified by its published networks`,
      lines: [
        `To exempt it from a rule, add allow = ${JSON.stringify(networks)}. The proposed rules do so where needed.`,
      ],
    }));
  const unverified = crawlers.filter(({ networks }) => networks.length === 0).map(({ name }) => name);
  if (unverified.length === 0) {
    return verified;
  }
  const line =
    "They count as ordinary clients. To exempt one, add the networks that its operator publishes to allow.";
  return [
    ...verified,
    {
      head: `${unverified.join(", ")}: not verified, and any client can send these user agents`,
      lines: [line],
    },
  ];
}

function toOutlierItems({ name, windowMs, outliers, outlierCount }: ProposedRule): readonly ProposalItem[] {
  const omitted = outlierCount - outliers.length;
  return [
    ...outliers.map(({ client, requests, peak, evidence, limitToAllow }) => ({
      head: `${client}: ${formatRate(peak, windowMs)} under the rule ${name}. A limit of ${formatNumber(limitToAllow)} would allow it.`,
      lines: [`${formatCount(requests, "request")}, ${evidence}`],
    })),
    ...(omitted > 0
      ? [{ head: `… and ${formatCount(omitted, "other client")} over the limit of ${name}`, lines: [] }]
      : []),
  ];
}

function toRuleItem(rule: ProposedRule): ProposalItem {
  const { name, limit, windowMs, what, basis, honest, busiest, suspects, doubts } = rule;
  const [min, max] = [Math.min(...suspects), Math.max(...suspects)];
  const range = `${min === max ? "" : `${formatNumber(min)} to `}${formatRate(max, windowMs)}`;
  return {
    head: `${name}: ${formatRate(limit, windowMs)} (${what})`,
    lines: [
      basis !== undefined &&
        `${formatNumber(basis.clients)} of ${formatCount(basis.population, "legitimate client")} sent ${formatRate(basis.peak, windowMs)} or more.`,
      busiest !== undefined &&
        `The busiest legitimate client within the limit, ${busiest}, sent ${formatRate(honest, windowMs)}.`,
      suspects.length > 0 &&
        `The limit stops ${formatCount(suspects.length, "suspect")}, which sent ${range}.`,
      doubts.length > 0 && `Start with mode = "shadow": ${doubts.join("; ")}.`,
    ].filter((line) => line !== false),
  };
}

export const formatPasteTitle = ({ file, under }: Proposal): string =>
  `Paste these rules into ${file}${under === undefined ? "" : ` under "${under}"`}, replacing any rules for the same requests ` +
  "(or add them with onecount init LOG)";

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
