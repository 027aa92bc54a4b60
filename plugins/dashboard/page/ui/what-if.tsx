/** Estimates how many clients a different limit would have rejected, from the clients that are counted exactly. */
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { findAlgorithm, isConcurrencyLimit } from "../../../../shared/algorithms/table.ts";
import type { DemandSummary } from "../../../accuracy/logic/messages.ts";
import type { LiveRule } from "../../../api/logic/dashboard-stream.ts";
import { formatQuota } from "../phrases.ts";
import { buildProposal, getCustomerDemands } from "../rules/proposal.ts";
import { describeWhatIf } from "../rules/what-if-text.ts";
import { Card, Empty, Select } from "./common.tsx";
import { useDashboard } from "./context.ts";

/** For these algorithms, a client's peak demand does not determine whether it is rejected. */
const hasNoEstimate = ({ algorithm }: LiveRule): boolean =>
  isConcurrencyLimit(algorithm) || findAlgorithm(algorithm)?.refillsEvenly === true;
const EMPTY_DEMAND: DemandSummary = { share: 1, clients: 0, peaks: [] };

const NEVER_AUDITED =
  "Some rules are never audited: those with a queue, a cost from the response, plans with their own window, or a window that starts with the first request or never ends.";

interface Candidate {
  readonly rule: LiveRule;
  readonly demand: DemandSummary;
  readonly limited: number;
}

export function WhatIfCard(): VNode {
  const { store, model } = useDashboard();
  const { ruleFilter } = store.ui;
  const [selected, setSelected] = useState("");
  const candidates = [...model.rules.values()].flatMap((rule): readonly Candidate[] => {
    const limited = model.current.rules.find((entry) => entry.rule === rule.name)?.clients ?? 0;
    const audited = store.state.accuracy?.rules.find((entry) => entry.rule === rule.name)?.demand;
    // A rule can limit clients before any of them is audited.
    const demand = audited ?? (limited > 0 && !hasNoEstimate(rule) ? EMPTY_DEMAND : undefined);
    return demand === undefined || (ruleFilter ?? rule.name) !== rule.name ? [] : [{ rule, demand, limited }];
  });
  const candidate = candidates.find(({ rule }) => rule.name === selected) ?? candidates[0];
  const options = candidates.map(({ rule }) => [rule.name, rule.name] as const);
  return (
    <Card
      id="what-if"
      title="Preview another limit"
      hint="An estimate from the audited clients, a random 1 %. Nothing is changed."
      actions={
        candidate && (
          <Select
            label="Rule to preview"
            isLabelHidden
            value={candidate.rule.name}
            options={options}
            onChange={setSelected}
          />
        )
      }
    >
      {candidate === undefined ? (
        <Empty title="No audited clients yet">
          One in 100 clients is audited. Check back when there is more traffic. {NEVER_AUDITED}
        </Empty>
      ) : (
        <Preview key={candidate.rule.name} {...candidate} />
      )}
    </Card>
  );
}

function Preview({ rule, demand, limited }: Candidate): VNode {
  const { model } = useDashboard();
  const [tried, setTried] = useState<number | undefined>(undefined);
  const limit = tried ?? rule.limit;
  const label = `${formatQuota({ ...rule, limit })}${limit === rule.limit ? " (current)" : ""}`;
  const proposal = buildProposal(rule, demand, getCustomerDemands(model.current, rule.name, model.now));
  return (
    <div class="card-body form">
      <div class="slider">
        <input
          type="range"
          aria-label="Limit to preview"
          aria-valuetext={label}
          min={1}
          max={Math.max(2 * rule.limit, Math.min(demand.peaks[0] ?? 1, 10 * rule.limit))}
          value={limit}
          onInput={({ currentTarget }) => setTried(Number(currentTarget.value))}
        />
        <b id="what-quota">{label}</b>
      </div>
      <p id="what-answer" role="status">
        {describeWhatIf(demand, limit, limit <= rule.limit ? limited : 0)}
      </p>
      {demand.clients === 0 && <p class="hint">{NEVER_AUDITED}</p>}
      {proposal.words && (
        <p id="what-proposal" class="hint">
          {proposal.words}
        </p>
      )}
      {proposal.line && <code id="what-trial">{proposal.line}</code>}
    </div>
  );
}
