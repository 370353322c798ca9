import type { FailoverDocument } from "../../api/failover/failover-documents.ts";
import { renderFailureEvidence, renderMs, stepsOf } from "../../api/failover/failover-steps.ts";
import { ProgressBar } from "../parts/blocks.tsx";
import { Table } from "../parts/table.tsx";
import { whyNotPromoted } from "../what-if/outcomes.ts";

/** Shows one change of primary: its reason, the duration of each phase, and each member's WAL position. */
export function FailoverView({ failover }: { readonly failover: FailoverDocument }) {
  const { kind, reasonText, evidence, positions, passedOver, to } = failover;
  const steps = stepsOf(failover);
  // Steps after writes resumed are left out of the scale, because a slow rejoin would dwarf the steps that
  // clients waited for.
  const scaleMs = Math.max(1, ...steps.filter(({ isLate }) => !isLate).map(({ toMs }) => toMs));
  return (
    <>
      <p>
        {reasonText} {renderFailureEvidence(failover)}
      </p>
      {kind !== "switchover" && (
        <p class="quiet">
          Commits with synchronous_commit off or local wait for no standby, and can be lost in any failover.
        </p>
      )}
      {evidence.length > 0 && (
        <>
          <h3>Evidence</h3>
          <ul class="points">
            {evidence.map((each) => (
              <li>{each}</li>
            ))}
          </ul>
        </>
      )}
      {steps.length > 0 && (
        <>
          <h3>Phases</h3>
          <ol class="phases">
            {steps.map(({ label, fromMs, toMs, isLate }) => (
              <li key={label}>
                <span>{label}</span>
                {isLate ? (
                  <span class="quiet">after writes resumed</span>
                ) : (
                  <ProgressBar from={fromMs / scaleMs} share={(toMs - fromMs) / scaleMs} tone="busy" />
                )}
                <span>{renderMs(toMs - fromMs)}</span>
              </li>
            ))}
          </ol>
        </>
      )}
      <Table
        rows={positions}
        columns={[
          ["Member", ({ member }) => member],
          ["WAL position", ({ position }) => (position === null ? "unknown" : <code>{position}</code>)],
          ["Stopped receiving from the old primary", ({ hasPledged }) => (hasPledged ? "yes" : "no")],
          [
            "Choice",
            ({ member }) =>
              member === to
                ? "chosen for promotion"
                : whyNotPromoted(passedOver.find((each) => each.member === member)?.reason ?? "–"),
          ],
        ]}
      />
    </>
  );
}
