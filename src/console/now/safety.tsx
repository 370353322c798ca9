import { describeDowntime, titleOfChange } from "../../api/failover/failover-steps.ts";
import type { ClusterDocument } from "../../api/status/cluster-documents.ts";
import { JobTile } from "../backup/job-tile.tsx";
import { usePolledRoute } from "../client/use-read.ts";
import { Status, Tile } from "../parts/blocks.tsx";
import { durabilityOf } from "../parts/durability.ts";
import { clauseToSentence } from "../parts/format-text.ts";
import { RelativeTime } from "../parts/time.tsx";
import { summarizeOutcome } from "../what-if/outcomes.ts";

interface Props {
  readonly cluster: ClusterDocument;
  readonly primary: string;
  readonly isStale: boolean;
}

/** Shows the tiles that say how well the cluster would survive the next failure. */
export function FailureReadinessTiles({ cluster, primary, isStale }: Props) {
  const { short, long } = durabilityOf(cluster);
  const isUnknown = cluster.isWritableUnknown || (!cluster.isWritable && cluster.isCutOff);
  return (
    <dl class="tiles">
      {cluster.isWritable && <PrimaryLossTile cluster={cluster} primary={primary} isStale={isStale} />}
      <Tile label="Commits" value={isUnknown ? "Unknown" : cluster.isWritable ? short : "Not possible now"}>
        {long}
      </Tile>
      <LastPrimaryChangeTile version={cluster.freshness.index} />
      <JobTile label="Last backup" job={cluster.backup} />
    </dl>
  );
}

/** Shows the member's prediction. It arrives with the status, so it is never older than the banner above it. */
function PrimaryLossTile({ cluster, primary, isStale }: Props) {
  const label = `If ${primary} is lost`;
  const prediction = cluster.ifLost?.find(({ member }) => member === primary);
  if (prediction === undefined || isStale)
    return <Tile label={label} value={<Status tone="unknown">Unknown</Status>} />;
  const { tone, summary } = summarizeOutcome(prediction);
  const [firstSentence = ""] = prediction.sentence.split(/(?<=\.) /, 1);
  const details = clauseToSentence(
    firstSentence.replace(`${summary}; `, ""),
    cluster.members.map(({ name }) => name),
  );
  return (
    <Tile label={label} value={<Status tone={tone}>{summary}</Status>}>
      {details}
    </Tile>
  );
}

function LastPrimaryChangeTile({ version }: { readonly version: number }) {
  const { value, failure } = usePolledRoute("GET /v1/history", {}, { everyMs: 60_000, version });
  const label = "Last change of primary";
  if (value === null) return <Tile label={label} value={failure === null ? "…" : "Unknown"} />;
  const [last] = value;
  if (last === undefined) return <Tile label={label} value="None yet" />;
  return (
    <Tile
      label={label}
      value={
        <a href="#/history">
          <RelativeTime at={last.at} /> ago
        </a>
      }
    >
      {titleOfChange(last)}. {describeDowntime(last)}
    </Tile>
  );
}
