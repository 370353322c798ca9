import type { ClusterDocument } from "../../api/status/cluster-documents.ts";
import { ActionButton } from "../acting/action-button.tsx";
import { usePolledRoute } from "../client/use-read.ts";
import { operationStateOf } from "../history/operation-state.ts";
import { OperationProgress, titleOf } from "../history/operation-view.tsx";
import { Note } from "../parts/blocks.tsx";
import { AbsoluteTime } from "../parts/time.tsx";

/**
 * Shows the pauses of automatic failover, a scheduled switchover and the running operations. Renders nothing
 * if there are none.
 */
export function PausesAndOperations({ cluster }: { readonly cluster: ClusterDocument }) {
  const { pauses, runningOperations, scheduledSwitchover: scheduled } = cluster;
  if (pauses.length + runningOperations.length === 0 && scheduled === null) return null;
  return (
    <section class="attention" aria-label="Needs attention">
      {pauses.map((reason) => (
        <Note key={reason} tone="warn">
          <p>
            <strong>Automatic failover is paused:</strong> <bdi>{reason}</bdi>
          </p>
          <ActionButton act={{ kind: "resume", reason }} isSmall>
            Resume
          </ActionButton>
        </Note>
      ))}
      {scheduled !== null && (
        <Note tone="busy">
          <p>
            A switchover from {scheduled.from} to {scheduled.to ?? "the best standby"} is scheduled for{" "}
            <AbsoluteTime at={scheduled.at} />.
          </p>
          <ActionButton act={{ kind: "unschedule" }} isSmall>
            Cancel it
          </ActionButton>
        </Note>
      )}
      {runningOperations.map((id) => (
        <RunningOperation key={id} id={id} />
      ))}
    </section>
  );
}

function RunningOperation({ id }: { readonly id: string }) {
  const { value: operation } = usePolledRoute(
    "GET /v1/operations/:id",
    { params: { id } },
    { everyMs: 1_000 },
  );
  if (operation?.status !== "running") return null;
  const { tone, label } = operationStateOf(operation);
  return (
    <Note tone={tone}>
      <p>
        <strong>{titleOf(operation)}</strong>
        {label !== "Running" && `: ${label.toLowerCase()}`}
      </p>
      <OperationProgress operation={operation} hasControls />
    </Note>
  );
}
