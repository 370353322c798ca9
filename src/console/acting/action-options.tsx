import type { ClusterDocument } from "../../api/status/cluster-documents.ts";
import { renderLag } from "../parts/member-state.tsx";
import { dialogAction } from "./action-button.tsx";
import { type ConsoleAction, switchoverCandidatesOf } from "./plans.ts";

const REASON_LENGTH_MAX = 200;

/** Renders the input fields of an action, or nothing if the action has no options. */
export function ActionOptions({
  act,
  cluster,
}: {
  readonly act: ConsoleAction;
  readonly cluster: ClusterDocument;
}) {
  switch (act.kind) {
    case "switchover":
      return (
        <>
          <fieldset class="options">
            <legend>The new primary</legend>
            {switchoverCandidatesOf(cluster).map(({ name, lagBytes, tags }, at) => (
              <label key={name}>
                <input
                  type="radio"
                  name="to"
                  checked={act.to === null ? at === 0 : act.to === name}
                  onChange={() => (dialogAction.value = { ...act, to: name })}
                />
                <strong>{name}</strong>
                <span class="quiet">
                  {tags.zone !== null && `zone ${tags.zone}, `}behind: {renderLag(lagBytes)}
                </span>
              </label>
            ))}
          </fieldset>
          {cluster.members.some(({ pooler }) => pooler !== undefined) && (
            <label class="check">
              <input
                type="checkbox"
                checked={act.interrupt}
                onChange={() => (dialogAction.value = { ...act, interrupt: !act.interrupt })}
              />
              Continue if transactions outlast the poolers' pause; those transactions fail
            </label>
          )}
        </>
      );
    case "restart":
      return (
        <label class="check">
          <input
            type="checkbox"
            checked={act.onlyIfPending}
            onChange={() => (dialogAction.value = { ...act, onlyIfPending: !act.onlyIfPending })}
          />
          Only members with a pending restart
        </label>
      );
    case "pause":
    case "maintenance":
      return (
        <label class="field">
          {act.kind === "pause" ? "Reason" : "Reason (optional)"}
          <input
            type="text"
            autofocus
            maxLength={REASON_LENGTH_MAX}
            value={act.reason}
            onInput={({ currentTarget }) => (dialogAction.value = { ...act, reason: currentTarget.value })}
          />
        </label>
      );
    default:
      return null;
  }
}
