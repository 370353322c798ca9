import { CANCELLED_LOSS_CLAUSE } from "../../api/failover/cancel-hold-texts.ts";
import { elapsedMsAtPhaseEnd, renderDowntime } from "../../api/failover/failover-steps.ts";
import type { ClusterDocument } from "../../api/status/cluster-documents.ts";
import { JobTile } from "../backup/job-tile.tsx";
import { clusterFingerprintOf } from "../client/cluster-fingerprint.ts";
import { usePolledRoute } from "../client/use-read.ts";
import { Status, Tile } from "../parts/blocks.tsx";
import { durabilityOf } from "../parts/durability.ts";
import { clauseToSentence } from "../parts/format-text.ts";
import { RelativeTime } from "../parts/time.tsx";
import { summarizeOutcome } from "../what-if/outcomes.ts";

interface Props {
  readonly cluster: ClusterDocument;
  readonly primary: string;
}

/** Shows the tiles that say how well the cluster would survive the next failure. */
export function FailureReadinessTiles({ cluster, primary }: Props) {
  const { short, long } = durabilityOf(cluster);
  const isUnknown = cluster.isWritableUnknown || (!cluster.isWritable && cluster.isCutOff);
  return (
    <dl class="tiles">
      {cluster.isWritable && <PrimaryLossTile cluster={cluster} primary={primary} />}
      <Tile label="Commits" value={isUnknown ? "Unknown" : cluster.isWritable ? short : "Not possible now"}>
        {long}
      </Tile>
      <LastPrimaryChangeTile version={cluster.freshness.index} />
      <JobTile label="Last backup" job={cluster.backup} />
    </dl>
  );
}

function PrimaryLossTile({ cluster, primary }: Props) {
  const read = usePolledRoute(
    "GET /v1/explain",
    { query: { lost: primary } },
    { everyMs: 60_000, version: clusterFingerprintOf(cluster), isPrediction: true },
  );
  const label = `If ${primary} is lost`;
  if (read.failure !== null || read.isStale)
    return <Tile label={label} value={<Status tone="unknown">Unknown</Status>} />;
  if (read.value === null) return <Tile label={label} value="…" />;
  const { outcome, writableAfterMs, loss, reasonText } = read.value;
  const isCancelUnheld = cluster.members.some(
    ({ name, holdsCancels }) => name === primary && holdsCancels === false,
  );
  const lossClause = loss ?? (isCancelUnheld ? CANCELLED_LOSS_CLAUSE : "no acknowledged commit is lost");
  const { tone, summary: words } = summarizeOutcome(read.value);
  return (
    <Tile label={label} value={<Status tone={tone}>{words}</Status>}>
      {outcome === "failover" && writableAfterMs !== null
        ? `In about ${(writableAfterMs / 1_000).toFixed(1)} s. ${clauseToSentence(lossClause)}`
        : reasonText}
    </Tile>
  );
}

function LastPrimaryChangeTile({ version }: { readonly version: number }) {
  const { value, failure } = usePolledRoute("GET /v1/history", {}, { everyMs: 60_000, version });
  const label = "Last change of primary";
  if (value === null) return <Tile label={label} value={failure === null ? "…" : "Unknown"} />;
  const [last] = value;
  if (last === undefined) return <Tile label={label} value="None yet" />;
  const haveWritesResumed = elapsedMsAtPhaseEnd(last, "writable") !== null;
  return (
    <Tile
      label={label}
      value={
        <a href="#/history">
          <RelativeTime at={last.at} /> ago
        </a>
      }
    >
      {last.kind === "switchover" ? "Switchover" : "Failover"} from {last.from}
      {last.to === null ? "" : ` to ${last.to}`}.{" "}
      {haveWritesResumed
        ? `Downtime: ${renderDowntime(last)}.`
        : "It is unknown when writes resumed, or whether they did."}
    </Tile>
  );
}
