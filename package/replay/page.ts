/** The answer as one page that asks nobody for anything: no script, no font, no picture from elsewhere. */
import { createHash } from "node:crypto";
import { count, duration, number } from "../cli/columns.ts";
import type { Proposal } from "../propose/proposal.ts";
import { pasteTitle, sectionsOf } from "../propose/words.ts";
import { chart } from "./chart.ts";
import { Html, html, NOTHING } from "./html.ts";
import { STYLE } from "./page-style.ts";
import type { Answer, ClientStory, Counted, RuleAnswer } from "./report.ts";
import type { Axis } from "./timeline.ts";
import {
  clientName,
  denialLists,
  eachOf,
  gapText,
  logWarnings,
  moment,
  pathList,
  quota,
  share,
  shown,
  used,
  verdict,
} from "./words.ts";

const POLICY = [
  "default-src 'none'",
  `style-src 'sha256-${createHash("sha256").update(STYLE).digest("base64")}'`,
  "base-uri 'none'",
  "form-action 'none'",
].join("; ");

export function pageOf(answer: Answer): string {
  const { rules, log, slice, requests, clientCount, run, timeline } = answer;
  const notes = [...answer.gaps.map(gapText), ...answer.notes, ...logWarnings(answer)];
  const { markup } = html`<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta http-equiv="Content-Security-Policy" content="${POLICY}">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="referrer" content="no-referrer">
<title>Who would have been denied</title>
<style>${new Html(STYLE)}</style>
</head>
<body>
<header>
<h1>Who would have been denied</h1>
<p>${count(requests, "request")} of ${count(clientCount, "client")}, from ${moment(slice.from)} on, within ${duration(slice.spanMs)} (UTC)</p>
<p class="muted">${shown(log.path)}, rules of ${shown(run.rules)}</p>
</header>
<main>
${[...rules].sort((a, b) => b.denied - a.denied).map((rule) => ruleSection(rule, timeline))}
${notes.length === 0 ? NOTHING : html`<section><h2>To know</h2><ul class="notes">${notes.map((note) => html`<li>${note}</li>`)}</ul></section>`}
${answer.proposal === undefined ? NOTHING : proposalSections(answer.proposal)}
</main>
</body>
</html>
`;
  return markup;
}

const ruleSection = (rule: RuleAnswer, axis: Axis): Html => html`<section>
<h2>${rule.name}</h2>
<p class="muted">${quota(rule)} ${eachOf(rule)}${rule.dormant === undefined ? "" : `; ${rule.dormant}`}</p>
<p class="verdict${rule.denied > 0 ? " hit" : ""}">${capital(verdict(rule))}</p>
${rule.requests === 0 ? NOTHING : chart(rule.timeline, axis, `Rule ${rule.name}`)}
${rule.requests === 0 ? NOTHING : html`<p class="key muted"><span>admitted</span><span class="denied">denied</span></p>`}
${rule.limits.length < 2 ? NOTHING : limitsTable(rule)}
${clients("Who would be denied", rule.most, axis, ({ denied, requests }) => `${number(denied)} of ${count(requests, "request")} denied`)}
${rule.deniedClients > rule.most.length ? html`<p class="muted">and ${count(rule.deniedClients - rule.most.length, "other client")}</p>` : NOTHING}
${clients("Who came closest without a denial", rule.nearest, axis, (client) => `used ${used(client, rule)}`)}
</section>`;

const proposalSections = (proposal: Proposal): readonly Html[] => [
  ...sectionsOf(proposal).map(
    ({ title, items }) => html`<section><h2>${capital(title)}</h2><ul class="notes">
${items.map(({ head, lines }) => html`<li>${head}${lines.map((line) => html`<p class="muted">${line}</p>`)}</li>`)}
</ul></section>`,
  ),
  proposal.text === ""
    ? NOTHING
    : html`<section><h2>${capital(pasteTitle(proposal))}</h2><pre>${proposal.text}</pre></section>`,
];

const capital = (text: string): string => text.charAt(0).toUpperCase() + text.slice(1);

const limitsTable = ({ limits }: RuleAnswer): Html => html`<h3>Other limits</h3>
<table><thead><tr><th scope="col">limit</th><th scope="col">clients denied</th><th scope="col">requests denied</th></tr></thead><tbody>
${limits.map(
  (row) =>
    html`<tr${row.own ? new Html(' class="own"') : NOTHING}><th scope="row">${quota(row)}${row.own ? " (the rule's own)" : ""}</th><td>${number(row.deniedClients)}</td><td>${number(row.denied)} (${share(row.denied, row.requests)})</td></tr>`,
)}
</tbody></table>`;

const clients = (
  title: string,
  stories: readonly ClientStory[],
  axis: Axis,
  said: (story: ClientStory) => string,
): Html =>
  stories.length === 0
    ? NOTHING
    : html`<h3>${title}</h3>${stories.map((story) => client(story, axis, said(story)))}`;

const client = (story: ClientStory, axis: Axis, said: string): Html => html`<details>
<summary><b>${clientName(story.key)}</b><span>${said}</span></summary>
<div><p class="muted">${count(story.requests, "request")}, ${moment(story.first)} to ${moment(story.last)}</p>
${chart(story.timeline, axis, clientName(story.key))}
<ul class="did">${deeds(story)}</ul></div>
</details>`;

function deeds({ paths, pathCount, agents, denials }: ClientStory): readonly Html[] {
  const item = ({ text, requests }: Counted): Html =>
    html`<li><span>${number(requests)} ×</span>${shown(text)}</li>`;
  const lists = denials === undefined ? [pathList("asked for:", paths, pathCount)] : denialLists(denials);
  return [...lists, ...(agents.length === 0 ? [] : [pathList("user agents:", agents, 0)])].flatMap((list) => [
    html`<li class="muted">${capital(list.title)}</li>`,
    ...list.paths.map(item),
    list.others === "" ? NOTHING : html`<li><span></span>${list.others}</li>`,
  ]);
}
