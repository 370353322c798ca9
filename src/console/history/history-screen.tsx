import { useSignal } from "@preact/signals";
import type { ComponentChildren } from "preact";
import type { FailoverDocument } from "../../api/failover/failover-documents.ts";
import {
  describeDowntime,
  elapsedMsAtPhaseEnd,
  kindsOfLoss,
  renderOtherLosses,
  titleOfChange,
} from "../../api/failover/failover-steps.ts";
import type { ClusterDocument } from "../../api/status/cluster-documents.ts";
import { usePolledRoute } from "../client/use-read.ts";
import { Card, WhenLoaded } from "../parts/blocks.tsx";
import { Command } from "../parts/command.tsx";
import type { Tone } from "../parts/format-text.ts";
import { Icon, type IconName } from "../parts/icon.tsx";
import { AbsoluteTime, dayOf } from "../parts/time.tsx";
import { FailoverView } from "./failover-view.tsx";
import { type HistoryEntry, mergeHistory } from "./merge-history.ts";
import { operationStateOf } from "./operation-state.ts";
import { OperationLog, OperationProgress, titleOf } from "./operation-view.tsx";
import { SpecDifference } from "./spec-difference.tsx";

const FILTERS = [
  ["all", "All"],
  ["failover", "Changes of primary"],
  ["operation", "Operations"],
  ["spec", "Settings"],
] as const;

/**
 * The screen that shows failovers, operations and changes of the spec in chronological order, newest first.
 */
export function HistoryScreen({ cluster }: { readonly cluster: ClusterDocument }) {
  const filter = useSignal<(typeof FILTERS)[number][0]>("all");
  const polling = { everyMs: 30_000, version: cluster.freshness.index };
  const failovers = usePolledRoute("GET /v1/history", {}, polling);
  const operations = usePolledRoute(
    "GET /v1/operations",
    {},
    cluster.runningOperations.length > 0 ? { ...polling, everyMs: 1_000 } : polling,
  );
  const spec = usePolledRoute("GET /v1/spec/history", {}, { ...polling, version: cluster.generation });
  const entries = mergeHistory(
    failovers.value ?? [],
    operations.value ?? [],
    spec.value?.versions ?? [],
  ).filter(
    (entry) =>
      filter.value === "all" ||
      filter.value === entry.kind ||
      (filter.value === "operation" && "operation" in entry && entry.operation !== null),
  );
  const incompleteRead = [failovers, operations, spec].find(
    ({ value, failure, isStale }) => value === null || failure !== null || isStale,
  );
  const days = [...new Set(entries.map(({ at }) => dayOf(at)))];
  return (
    <>
      <fieldset class="choices">
        <legend class="unseen">Show</legend>
        {FILTERS.map(([id, label]) => (
          <label key={id}>
            <input
              type="radio"
              name="filter"
              checked={filter.value === id}
              onChange={() => (filter.value = id)}
            />
            {label}
          </label>
        ))}
      </fieldset>
      {incompleteRead !== undefined && <WhenLoaded<unknown> read={incompleteRead}>{() => null}</WhenLoaded>}
      {incompleteRead === undefined && entries.length === 0 && (
        <p class="quiet">Nothing of this kind is recorded.</p>
      )}
      {days.map((day) => (
        <Card key={day} title={day}>
          <ol class="line-of-time">
            {entries
              .filter(({ at }) => dayOf(at) === day)
              .map((entry) => (
                <EntryView key={entry.key} entry={entry} />
              ))}
          </ol>
        </Card>
      ))}
      <p class="quiet">
        Only the latest entries of each kind are shown; <Command text="guacamole audit" /> reaches further
        back.
      </p>
    </>
  );
}

interface EntryDescription {
  readonly tone: Tone;
  readonly icon: IconName;
  readonly title: string;
  readonly summary: ComponentChildren;
  readonly details: ComponentChildren;
}

function EntryView({ entry }: { readonly entry: HistoryEntry }) {
  const { tone, icon, title, summary, details } = describeEntry(entry);
  // A running operation is expanded initially. After that, only the user expands or collapses the entry.
  const isOpen = useSignal(entry.kind === "operation" && entry.operation.status === "running");
  return (
    <li>
      <details open={isOpen.value} onToggle={({ currentTarget }) => (isOpen.value = currentTarget.open)}>
        <summary>
          <AbsoluteTime at={entry.at} />
          <span class={`mark ${tone}`}>
            <Icon name={icon} />
          </span>
          <span class="told">
            <strong>{title}</strong>
            <span class="quiet">{summary}</span>
          </span>
          <Icon name="open" />
        </summary>
        {isOpen.value && <div class="stack details">{details}</div>}
      </details>
    </li>
  );
}

function describeEntry(entry: HistoryEntry): EntryDescription {
  switch (entry.kind) {
    case "failover": {
      const { failover, operation } = entry;
      const details = (
        <>
          <FailoverView failover={failover} />
          {operation !== null && <OperationLog operation={operation} />}
        </>
      );
      return { ...describeFailoverEntry(failover), details };
    }
    case "operation": {
      const { operation } = entry;
      const { status, by, byName = by, log } = operation;
      const { tone, label } = operationStateOf(operation);
      const summary = (
        <>
          {label}. Started by <bdi>{byName}</bdi>
          {log.length > 0 && `: ${log.at(status === "failed" ? -1 : 0)?.message}`}
        </>
      );
      const details = (
        <>
          {status === "running" && <OperationProgress operation={operation} hasControls />}
          <OperationLog operation={operation} />
        </>
      );
      return { tone, icon: tone, title: titleOf(operation), summary, details };
    }
    case "spec": {
      const { generation, changes, by, byName, reason } = entry.version;
      const summary = (
        <>
          {changes.length === 0 ? "The oldest stored version" : changes[0]?.path}
          {changes.length > 1 && `, and ${changes.length - 1} more`}. By <bdi>{byName ?? by}</bdi>
          {reason === null ? "." : ": "}
          <bdi>{reason}</bdi>
        </>
      );
      return {
        tone: "plain",
        icon: "parameters",
        title: `Settings, version ${generation}`,
        summary,
        details: <SpecDifference changes={changes} />,
      };
    }
  }
}

function describeFailoverEntry(failover: FailoverDocument): Omit<EntryDescription, "details"> {
  const { kind, to, loss, cancelledLoss, by, byName = by } = failover;
  const haveWritesResumed = elapsedMsAtPhaseEnd(failover, "writable") !== null;
  const tone =
    loss !== null
      ? "bad"
      : haveWritesResumed && kind === "switchover" && kindsOfLoss(failover).length === 0
        ? "good"
        : "warn";
  const summary = (
    <>
      {describeDowntime(failover)}{" "}
      {loss !== null
        ? `Possible loss: ${loss}. `
        : to !== null && cancelledLoss === undefined && "No synchronous commit was lost. "}
      {cancelledLoss !== undefined && `${cancelledLoss} `}
      {haveWritesResumed && renderOtherLosses(failover).map((sentence) => `${sentence} `)}
      {by !== "leader" && (
        <>
          By <bdi>{byName}</bdi>.
        </>
      )}
    </>
  );
  return { tone, icon: tone, title: titleOfChange(failover), summary };
}
