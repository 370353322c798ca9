/** Renders long-running operations for a terminal. */

import { renderProgress } from "../../api/history/operation-texts.ts";
import type { OperationDocument } from "../../api/http/operation-document.ts";
import { withoutControls } from "./render-table.ts";

/** Renders an operation with its log. */
export function renderOperation(operation: OperationDocument): string {
  const headline = `${operation.kind} of ${operation.member}: ${operation.status}, ${operation.phase} (operation ${operation.id}, by ${operation.by})`;
  const log = operation.log.map(({ at, message }) => `  ${at}  ${message}`);
  const members = (operation.restart?.members ?? []).map(({ member, state }) => `  ${member}: ${state}`);
  return `${[headline, ...log, ...members].map(withoutControls).join("\n")}\n`;
}

/** Renders the current step of an operation in one line. */
export function renderOperationProgress(operation: OperationDocument): string {
  const work = operation.work.map(({ member, work }) =>
    [member, work.kind, work.phase, renderProgress(work)].filter((each) => each !== "").join(" "),
  );
  return withoutControls([operation.phase, ...work].join(" · "));
}
