import type { PublicationDocument, SubscriptionDocument } from "../../api/replication/logical-documents.ts";
import { usePolledRoute } from "../client/use-read.ts";
import { Card, Status, WhenLoaded } from "../parts/blocks.tsx";
import { formatCount } from "../parts/format-text.ts";
import { renderLag } from "../parts/member-state.tsx";
import { Table } from "../parts/table.tsx";

/** Shows logical replication: the publications, their consumers, and the subscriptions. */
export function LogicalReplication({ version }: { readonly version: number }) {
  // The interval is long because, for each read, the primary asks every subscription's publisher.
  const polling = { everyMs: 10_000, version };
  const publications = usePolledRoute("GET /v1/replication/publications", {}, polling);
  const consumers = usePolledRoute("GET /v1/replication/consumers", {}, polling);
  const subscriptions = usePolledRoute("GET /v1/replication/subscriptions", {}, polling);
  return (
    <Card title="Logical replication">
      <h3>Publications</h3>
      <WhenLoaded read={publications}>
        {(rows) => (
          <Table
            rows={rows}
            empty="None is managed by guacamole."
            columns={[
              ["Name", ({ name }) => name],
              ["Database", ({ database }) => database],
              ["State", (row) => <DeclaredStatus row={row} />],
            ]}
          />
        )}
      </WhenLoaded>
      <h3>Consumers</h3>
      <WhenLoaded read={consumers}>
        {(rows) => (
          <Table
            rows={rows}
            empty="None is known."
            columns={[
              ["Slot", ({ slot }) => slot],
              ["Database", ({ database }) => database],
              ["Connected", ({ isActive }) => (isActive ? "yes" : "no")],
              [
                "Failover-ready on",
                ({ members, problem }) => (
                  <>
                    {members.map(({ member, canContinue }) => (
                      <Status key={member} tone={canContinue ? "good" : "warn"}>
                        {canContinue ? member : `not ${member}`}
                      </Status>
                    ))}
                    {problem !== null && <p class="quiet">{problem}</p>}
                  </>
                ),
              ],
            ]}
          />
        )}
      </WhenLoaded>
      <h3>Subscriptions</h3>
      <WhenLoaded read={subscriptions}>
        {(rows) => (
          <Table
            rows={rows}
            empty="None is managed by guacamole."
            columns={[
              ["Name", ({ name }) => name],
              ["Database", ({ database }) => database],
              ["State", (row) => <SubscriptionStatus row={row} />],
              ["Lag", ({ now }) => renderLag(now?.behindBytes ?? null)],
              ["Errors", ({ now }) => now?.errors ?? "unknown"],
              ["Conflicts", ({ now }) => now?.conflicts ?? "unknown"],
            ]}
          />
        )}
      </WhenLoaded>
    </Card>
  );
}

const TONES = {
  "in-force": "good",
  pending: "busy",
  impossible: "bad",
  drift: "warn",
  unknown: "unknown",
} as const;

function DeclaredStatus({
  row: { state, reason },
}: {
  readonly row: Pick<PublicationDocument, "state" | "reason">;
}) {
  return (
    <Status tone={TONES[state]}>
      {state.replace("-", " ")}
      {reason !== null && `: ${reason}`}
    </Status>
  );
}

/**
 * Shows a subscription's state. A subscription that matches its declaration may still receive nothing, so its
 * live status is checked too.
 */
function SubscriptionStatus({ row }: { readonly row: SubscriptionDocument }) {
  const { state, now, wish, isPausedByRestore } = row;
  if (isPausedByRestore === true) return <Status tone="warn">paused by a restore</Status>;
  if (state !== "in-force") return <DeclaredStatus row={row} />;
  if (now === null) return <Status tone="unknown">unknown</Status>;
  if (wish?.isEnabled === false) return <Status tone="plain">disabled</Status>;
  if (now.stall !== undefined) return <Status tone="bad">stalled: {now.stall}</Status>;
  if (!now.isRunning) return <Status tone="bad">not connected</Status>;
  return now.copying > 0 ? (
    <Status tone="busy">copying {formatCount(now.copying, "table")}</Status>
  ) : (
    <Status tone="good">connected</Status>
  );
}
