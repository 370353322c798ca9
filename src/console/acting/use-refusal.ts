/** A hook that asks the member whether it would refuse an action, so that the console needs no rules of its own. */
import { useSignal } from "@preact/signals";
import { useEffect } from "preact/hooks";
import type { ProblemDocument } from "../../api/http/problem.ts";
import { requestInSession } from "../client/session.ts";
import type { WriteRequest } from "./plans.ts";

/**
 * Sends the dry run, and again when `version` changes. It is not polled, because each dry run is audited.
 * @returns null unless the member has refused. Without an answer, the action's own request will find out.
 */
export function useRefusal(dryRun: WriteRequest | undefined, version: string): ProblemDocument | null {
  const question = JSON.stringify([dryRun, version]);
  const answered = useSignal<{ readonly question: string; readonly problem: ProblemDocument | null } | null>(
    null,
  );
  useEffect(() => {
    if (dryRun === undefined) return;
    let isCurrent = true;
    void requestInSession(dryRun.route, dryRun.parts).then((answer) => {
      if (isCurrent) answered.value = { question, problem: answer.ok ? null : answer.error.problem };
    });
    return () => {
      isCurrent = false;
    };
  }, [question]);
  const problem = answered.value?.question === question ? answered.value.problem : null;
  return problem?.status === 409 ? problem : null;
}
