/** Shows a long-running operation: its title, its progress and its log. */
import { nameOfOperation, renderProgress } from "../../api/history/operation-texts.ts";
import type { OperationDocument } from "../../api/http/operation-document.ts";
import { ActionButton } from "../acting/action-button.tsx";
import { ProgressBar, Status } from "../parts/blocks.tsx";
import { AbsoluteTime } from "../parts/time.tsx";

interface Props {
  readonly operation: OperationDocument;
}

const RESTART_TONES = { waiting: "plain", restarting: "busy", restarted: "good" } as const;
/**
 * The kinds of operation whose title names no member, because their `member` is only one of several, or the
 * one that started the operation.
 */
const CLUSTER_WIDE_KINDS: readonly string[] = ["restart", "authority-change", "initialize"];

/** Returns an operation's title, such as `Switchover to m2` or `Backup on m3`. */
export function titleOf(operation: OperationDocument): string {
  const { kind, member } = operation;
  const name = nameOfOperation(operation).replace(/^./, (first) => first.toUpperCase());
  if (CLUSTER_WIDE_KINDS.includes(kind)) return name;
  return `${name} ${kind === "switchover" ? "to" : kind === "backup" || kind === "rehearsal" ? "on" : "of"} ${member}`;
}

/**
 * Shows an operation's progress. With `hasControls`, it adds the buttons that pause, resume or cancel the
 * operation, where its kind allows that.
 */
export function OperationProgress({
  operation,
  hasControls = false,
}: Props & { readonly hasControls?: boolean }) {
  const { id, kind, phase, work, restart } = operation;
  return (
    <>
      <p class="quiet">Phase: {phase}</p>
      {restart !== undefined && (
        <p class="tools">
          {restart.members.map(({ member, state }) => (
            <Status key={member} tone={RESTART_TONES[state]}>
              {member} {state}
            </Status>
          ))}
        </p>
      )}
      {work.map(({ member, work: each }) => (
        <p key={member}>
          {member}: {each.kind} {each.phase} {renderProgress(each)}
          {each.doneBytes !== null && Boolean(each.totalBytes) && (
            <ProgressBar share={each.doneBytes / (each.totalBytes ?? 1)} tone="busy" />
          )}
        </p>
      ))}
      {hasControls && !operation.isCancelled && (kind === "restart" || kind === "backup") && (
        <div class="tools">
          {restart !== undefined && (
            <ActionButton
              act={{ kind: "operation", verb: restart.isPaused ? "resume" : "pause", id }}
              isSmall
            >
              {restart.isPaused ? "Resume it" : "Pause it"}
            </ActionButton>
          )}
          <ActionButton act={{ kind: "operation", verb: "cancel", id }} isSmall>
            Cancel it
          </ActionButton>
        </div>
      )}
    </>
  );
}

/** Shows an operation's log, oldest entry first. */
export function OperationLog({ operation }: Props) {
  return (
    <ol class="log">
      {operation.log.map(({ at, message }) => (
        <li>
          <AbsoluteTime at={at} />
          <span>{message}</span>
        </li>
      ))}
    </ol>
  );
}
