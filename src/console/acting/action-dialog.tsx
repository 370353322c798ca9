import { useSignal } from "@preact/signals";
import { useContext, useEffect, useRef } from "preact/hooks";
import { resultOfOperation } from "../../api/history/operation-texts.ts";
import type { OperationDocument } from "../../api/http/operation-document.ts";
import type { ClusterDocument } from "../../api/status/cluster-documents.ts";
import { clusterFingerprintOf } from "../client/cluster-fingerprint.ts";
import { requestInSession } from "../client/session.ts";
import { usePolledRoute } from "../client/use-read.ts";
import { operationStateOf } from "../history/operation-state.ts";
import { OperationLog, OperationProgress } from "../history/operation-view.tsx";
import { Note, WhenLoaded } from "../parts/blocks.tsx";
import { Command, TextWithCommands } from "../parts/command.tsx";
import { ActionPermission, dialogAction } from "./action-button.tsx";
import { ActionOptions } from "./action-options.tsx";
import { type WriteOutcome, writeOutcomeOf } from "./outcome.ts";
import {
  type ActionPlan,
  actionPlanOf,
  type ConsoleAction,
  commandLineOfPlan,
  type ImpactQuery,
} from "./plans.ts";
import { useRefusal } from "./use-refusal.ts";

/** The deadline is long because a request for a backup may wait for a checkpoint before it is answered. */
const DEADLINE_MS = 70_000;

/** A request that was sent, with its plan and its Idempotency-Key. */
interface SentRequest {
  readonly plan: ActionPlan;
  readonly key: string;
  /** Null until the answer has arrived. */
  readonly outcome: WriteOutcome | null;
}

/**
 * The dialog that shows what an action will do, sends its request, and follows the resulting operation until
 * it finishes.
 */
export function ActionDialog({ cluster }: { readonly cluster: ClusterDocument }) {
  // The dialog is closed on unmount, so that the next session does not find it open.
  useEffect(() => closeDialog, []);
  return dialogAction.value === null ? null : <Dialog act={dialogAction.value} cluster={cluster} />;
}

function closeDialog(): void {
  dialogAction.value = null;
  // The button that opened the dialog may be gone, in which case the focus goes to the screen's heading.
  if (document.activeElement?.closest("main button") == null) document.querySelector("h1")?.focus();
}

function Dialog({ act, cluster }: { readonly act: ConsoleAction; readonly cluster: ClusterDocument }) {
  const dialog = useRef<HTMLDialogElement>(null);
  const title = useRef<HTMLHeadingElement>(null);
  const sent = useSignal<SentRequest | null>(null);
  const { whyNot } = useContext(ActionPermission);
  useEffect(() => dialog.current?.showModal(), []);

  const outcome = sent.value?.outcome ?? null;
  const isEditable = sent.value === null || outcome?.kind === "refused";
  // Once the request is sent the plan is frozen, because the action itself changes the cluster from which the
  // plan is derived.
  const plan = isEditable || sent.value === null ? actionPlanOf(act, cluster) : sent.value.plan;
  const primaryAtOpen = useRef(cluster.reign?.primary);
  const hasPrimaryChanged = primaryAtOpen.current !== cluster.reign?.primary;
  const objection =
    whyNot ??
    (hasPrimaryChanged
      ? "The primary has changed since this dialog was opened. Close it and check again."
      : plan.objection);
  const isWorthAsking = sent.value === null && objection === undefined;
  const refusal = useRefusal(isWorthAsking ? plan.dryRun : undefined, clusterFingerprintOf(cluster));
  const maySend = objection === undefined && refusal === null;

  const send = async (key: string) => {
    const previousKey = sent.value?.key;
    sent.value = { plan, key, outcome: null };
    // The focus moves to the title because the focused button is about to disappear.
    title.current?.focus();
    const response = await requestInSession(plan.write.route, plan.write.parts, {
      key,
      deadlineMs: DEADLINE_MS,
    });
    sent.value = { plan, key, outcome: writeOutcomeOf(act, response, key === previousKey) };
  };
  const submit = (event: Event) => {
    event.preventDefault();
    if (isEditable && maySend) void send(crypto.randomUUID());
  };

  return (
    <dialog ref={dialog} aria-labelledby="act" onClose={closeDialog}>
      <form class="stack" onSubmit={submit}>
        <h2 id="act" ref={title} tabIndex={-1}>
          {plan.title}
        </h2>
        {isEditable && (
          <>
            <ActionOptions act={act} cluster={cluster} />
            {refusal === null && <Effects plan={plan} cluster={cluster} />}
            <h3>Equivalent command</h3>
          </>
        )}
        <Command text={commandLineOfPlan(plan)} isBlock />
        <div class="stack" role="status">
          {sent.value !== null && <OutcomeNote outcome={outcome} />}
          {refusal !== null && (
            <Refusal title="This is not possible now." text={refusal.detail} hint={refusal.hint ?? ""} />
          )}
          {isEditable && objection !== undefined && <p class="quiet">{objection}</p>}
        </div>
        <div class="tools end">
          <button type="button" class="button" onClick={() => dialog.current?.close()}>
            Close
          </button>
          {isEditable && (
            <button type="submit" class="button main" disabled={!maySend}>
              {plan.verb}
            </button>
          )}
          {outcome?.kind === "unknown" && (
            <button type="button" class="button main" onClick={() => void send(sent.value?.key ?? "")}>
              Send it again
            </button>
          )}
        </div>
      </form>
    </dialog>
  );
}

function Effects({ plan, cluster }: { readonly plan: ActionPlan; readonly cluster: ClusterDocument }) {
  return (
    <>
      <h3>What will happen</h3>
      <ul class="points">
        {plan.effects.map((effect) => (
          <li key={effect}>{effect}</li>
        ))}
      </ul>
      {plan.price !== undefined && <Impact cluster={cluster} query={plan.price} />}
    </>
  );
}

function Refusal({ title, text, hint }: Readonly<Record<"title" | "text" | "hint", string>>) {
  return (
    <Note tone="bad">
      <p>
        <strong>{title}</strong> {text}
      </p>
      <p>
        <TextWithCommands text={hint} />
      </p>
    </Note>
  );
}

function Impact({ cluster, query }: { readonly cluster: ClusterDocument; readonly query: ImpactQuery }) {
  const { value, failure } = usePolledRoute(
    "GET /v1/price",
    { query },
    { everyMs: 30_000, version: clusterFingerprintOf(cluster), isPrediction: true },
  );
  if (value === null)
    return (
      <p class="quiet">
        {failure === null ? "Checking" : "Could not check"} the impact on sessions, slots and unlogged tables.
      </p>
    );
  return (
    <>
      <h3>Impact</h3>
      {value.losses.map((loss) => (
        <Note key={loss} tone="warn">
          {loss}
        </Note>
      ))}
      <ul class="points">
        {value.sentences
          .filter((sentence) => !value.losses.includes(sentence))
          .map((sentence) => (
            <li key={sentence}>{sentence}</li>
          ))}
      </ul>
    </>
  );
}

function OutcomeNote({ outcome }: { readonly outcome: WriteOutcome | null }) {
  if (outcome === null) return <Note tone="busy">Sent. Waiting for the answer…</Note>;
  switch (outcome.kind) {
    case "begun":
      return <OperationStatus id={outcome.operation} />;
    case "said":
      return <Note tone="plain">{outcome.text}</Note>;
    case "refused":
      return <Refusal title="Refused." text={outcome.text} hint={outcome.hint} />;
    case "unknown":
      return (
        <Note tone="unknown">
          <p>
            <strong>It is not known whether this was done.</strong> {outcome.text}
          </p>
          <p>You can send it again from here: it takes effect at most once.</p>
        </Note>
      );
  }
}

const OPERATION_STATE_SENTENCES = {
  Running: "The operation continues even if you close this dialog.",
  Paused: "Paused. No further member is restarted until the operation is resumed.",
  Cancelling: "Cancelling. The current step has not ended yet.",
  Cancelled: "Cancelled.",
  Failed: "The operation has failed.",
} as const;

function describeOperationState(operation: OperationDocument): string {
  const { label } = operationStateOf(operation);
  return label === "Succeeded" ? resultOfOperation(operation) : OPERATION_STATE_SENTENCES[label];
}

function OperationStatus({ id }: { readonly id: string }) {
  const read = usePolledRoute("GET /v1/operations/:id", { params: { id } }, { everyMs: 700 });
  return (
    <WhenLoaded read={read}>
      {(operation) => (
        <>
          <Note tone={operationStateOf(operation).tone}>
            <p>
              <strong>{describeOperationState(operation)}</strong>
            </p>
            {operation.status === "running" && <OperationProgress operation={operation} />}
          </Note>
          <OperationLog operation={operation} />
        </>
      )}
    </WhenLoaded>
  );
}
