import type { BackupsDocument } from "../../api/backup/backup-documents.ts";
import { explainBackupMarks, renderBackupType } from "../../api/backup/backup-texts.ts";
import type { ClusterDocument } from "../../api/status/cluster-documents.ts";
import { renderBytes } from "../../base/byte-size.ts";
import { ActionButton } from "../acting/action-button.tsx";
import { usePolledRoute } from "../client/use-read.ts";
import { Card, Note, ProgressBar, Status, Tile, WhenLoaded } from "../parts/blocks.tsx";
import { Command, TextWithCommands } from "../parts/command.tsx";
import { formatCount, formatList } from "../parts/format-text.ts";
import { Icon } from "../parts/icon.tsx";
import { Table } from "../parts/table.tsx";
import { AbsoluteTime, RelativeTime } from "../parts/time.tsx";
import { Warnings } from "../parts/warnings.tsx";
import { JobTile } from "./job-tile.tsx";

/** The screen that shows what can be restored, and whether a restore was tested. */
export function BackupsScreen({ cluster }: { readonly cluster: ClusterDocument }) {
  const { runningOperations, archive } = cluster;
  // Each read makes every host list its backups, so the list is polled slowly, and read again when these
  // warnings or the running operations change.
  const warnings = cluster.warnings.filter(({ code }) => /^(archive|backup|rehearsal)/.test(code));
  const version = JSON.stringify([runningOperations, warnings.map(({ code }) => code)]);
  const polling = { everyMs: runningOperations.length > 0 ? 3_000 : 30_000, version };
  const isInDoubt = warnings.length > 0 || !cluster.members.some(({ state }) => state === "running");
  const read = usePolledRoute("GET /v1/backups", {}, polling);
  return (
    <>
      <WhenLoaded read={read}>
        {(backups) => <RecoveryWindow backups={backups} isInDoubt={isInDoubt} />}
      </WhenLoaded>
      <Warnings warnings={warnings} />
      <dl class="tiles">
        <JobTile label="Last backup" job={cluster.backup} />
        <JobTile label="Last restore test" job={cluster.rehearsal} />
        {archive === null ? (
          <Tile label="WAL archive" value="None reported" />
        ) : (
          <Tile
            label="WAL archive"
            value={
              !cluster.members.some(({ state }) => state === "running")
                ? "No running member"
                : archive.waitingFiles === 0
                  ? "Up to date"
                  : `${formatCount(archive.waitingFiles, "file")} waiting`
            }
          >
            {archive.archivedAt === null ? (
              "No file is known to be archived yet."
            ) : (
              <>
                The last file was archived <RelativeTime at={archive.archivedAt} /> ago.
              </>
            )}
          </Tile>
        )}
      </dl>
      <Card
        title="Backups"
        tools={cluster.reign !== null && <ActionButton act={{ kind: "backup" }}>Back up now</ActionButton>}
      >
        <WhenLoaded read={read}>{(backups) => <BackupList backups={backups} />}</WhenLoaded>
        <p class="quiet">
          Point-in-time recovery (PITR) is done in the terminal: <Command text="guacamole restore --help" />
        </p>
      </Card>
    </>
  );
}

function RecoveryWindow({
  backups: { restorable, restorableNote },
  isInDoubt,
}: {
  readonly backups: BackupsDocument;
  readonly isInDoubt: boolean;
}) {
  const tone = restorable === null || isInDoubt ? "warn" : "good";
  return (
    <section class={`verdict ${tone}`} aria-labelledby="restorable">
      <Icon name={tone} />
      <div>
        <h2 id="restorable">
          {restorable === null ? (
            "No recovery window is known"
          ) : (
            <>
              Restorable from <AbsoluteTime at={roundUpToSecond(restorable.from)} /> to{" "}
              <AbsoluteTime at={restorable.until} />
            </>
          )}
        </h2>
        <p>
          <TextWithCommands text={restorableNote} />
        </p>
        {restorable !== null && (
          <p class="quiet">
            Each check fetches only some of the older WAL files again. Only a restore test proves that all
            files are still there.
          </p>
        )}
      </div>
    </section>
  );
}

function BackupList({ backups: { backups, running, problems } }: { readonly backups: BackupsDocument }) {
  return (
    <>
      {running.map(({ member, name, doneBytes, totalBytes, percent }) => {
        const share =
          percent !== undefined
            ? percent / 100
            : doneBytes !== null && totalBytes
              ? Math.min(1, doneBytes / totalBytes)
              : null;
        return (
          <Note key={name} tone="busy">
            <p>
              {member} is taking the backup {name}
              {share === null ? "." : `: ${Math.floor(100 * share)} %`}
            </p>
            {share !== null && <ProgressBar share={share} tone="busy" />}
          </Note>
        );
      })}
      {problems.map(({ member, problem }) => (
        <Note key={`${member} ${problem}`} tone="warn">
          {member}: {problem}
        </Note>
      ))}
      {explainBackupMarks(backups).map((note) => (
        <Note key={note} tone="plain">
          {note}
        </Note>
      ))}
      <Table
        rows={backups.toReversed()}
        empty="No reachable host has a backup."
        columns={[
          ["Backup", ({ name, path }) => <span title={path}>{name}</span>],
          ["Type", renderBackupType],
          ["Ended", ({ endedAt }) => <AbsoluteTime at={endedAt} />],
          ["Size", ({ bytes }) => renderBytes(bytes)],
          [
            "Verified",
            ({ isVerified, failedRehearsal, isOfOtherCluster }) =>
              isOfOtherCluster ? (
                "–"
              ) : failedRehearsal != null ? (
                <Status tone="bad">restore test failed</Status>
              ) : (
                <Status tone={isVerified ? "good" : "warn"}>{isVerified ? "yes" : "no"}</Status>
              ),
          ],
          ["Seen by", ({ seenBy }) => formatList(seenBy)],
        ]}
      />
    </>
  );
}

/**
 * Rounds a time up to the next full second. The start of the recovery window is shown without fractions, and
 * an earlier time could not be restored.
 */
function roundUpToSecond(at: string): string {
  return new Date(Math.ceil(Date.parse(at) / 1_000) * 1_000).toISOString();
}
