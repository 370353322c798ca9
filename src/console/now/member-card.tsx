import type { ComponentChildren } from "preact";
import { renderProgress } from "../../api/history/operation-texts.ts";
import type { MemberDocument } from "../../api/members/member-documents.ts";
import type { HostDocument, UsageDocument } from "../../api/status/host-documents.ts";
import { renderBytes } from "../../base/byte-size.ts";
import { ActionButton } from "../acting/action-button.tsx";
import { ProgressBar, Status } from "../parts/blocks.tsx";
import { formatCount, formatList, formatTimeSpan } from "../parts/format-text.ts";
import { MemberState, PoolerState, renderLag, renderReplayLag } from "../parts/member-state.tsx";
import { toneOf } from "../parts/member-tone.ts";

interface Props {
  readonly member: MemberDocument;
  /** The name of the upstream from which the member streams, or null if none is known. */
  readonly source: string | null;
  readonly disks: HostDocument["disks"];
  readonly usage: UsageDocument | undefined;
}

/** The card of one member in the diagram of the cluster. */
export function MemberCard({ member, source, disks, usage }: Props) {
  const { name, role, state, tags, stopped, work, pooler, pendingRestart, seenAgoMs } = member;
  const isReachable = state !== "unreachable" && state !== "unknown";
  return (
    <div class={`member ${role} is-${toneOf(member)}`}>
      <div class="member-head">
        <h3>{name}</h3>
        {role !== "none" && <span class="tag role">{role}</span>}
        {tags.zone !== null && <span class="tag">zone {tags.zone}</span>}
        <MemberState member={member} />
      </div>
      <dl class="facts">
        {member.kind === "data" && <LabelledLine label="Address">{member.postgresAddress}</LabelledLine>}
        {source !== null && (
          <LabelledLine label="Streams from">
            {source}, {member.isInCohort ? "synchronously" : "asynchronously"}
          </LabelledLine>
        )}
        {role === "standby" && isReachable && stopped === null && (
          <LabelledLine label="Replay lag">{renderReplayLag(member)}</LabelledLine>
        )}
        {member.kind === "data" && isReachable && stopped === null && (
          <>
            <LabelledLine label="PostgreSQL">{member.postgresVersion ?? "unknown"}</LabelledLine>
            <LabelledLine label="Connections">
              {usage ? `${usage.connections} of ${usage.maxConnections}` : "unknown"}
            </LabelledLine>
            <LabelledLine label="Size">{renderLag(usage?.sizeBytes ?? null)}</LabelledLine>
          </>
        )}
        {!isReachable && (
          <LabelledLine label={state === "unknown" ? "Last status" : "Last contact"}>
            {seenAgoMs === null ? "not yet" : `${formatTimeSpan(seenAgoMs)} ago`}
          </LabelledLine>
        )}
        {state === "unknown" && member.detail !== null && (
          <LabelledLine label="Reason">{member.detail}</LabelledLine>
        )}
        {isReachable &&
          toneOf(member) !== "good" &&
          stopped === null &&
          work === null &&
          member.reason !== null && (
            <LabelledLine label="Reason">
              {[member.reason, member.detail].filter(Boolean).join(": ")}
            </LabelledLine>
          )}
        {isReachable && work !== null && (
          <LabelledLine label="Work">
            {work.kind} {work.phase} {renderProgress(work)}
          </LabelledLine>
        )}
        {stopped !== null && (
          <LabelledLine label={stopped.isHostAway ? "Maintenance" : "Stopped"}>
            by <bdi>{stopped.by}</bdi>
            {stopped.reason !== null && (
              <>
                : <bdi>{stopped.reason}</bdi>
              </>
            )}
          </LabelledLine>
        )}
        {isReachable && pendingRestart.length > 0 && (
          <LabelledLine label="Restart">
            <Status tone="warn">pending for {formatCount(pendingRestart.length, "parameter")}</Status>
          </LabelledLine>
        )}
        {pooler !== undefined && (
          <LabelledLine label="Pooler">
            <PoolerState state={pooler.state} />
            {pooler.clients !== null && `, ${formatCount(pooler.clients, "client")}`}
          </LabelledLine>
        )}
        {disks.map((disk) => (
          <LabelledLine key={disk.path} label="Disk">
            <Disk disk={disk} isOnlyDisk={disks.length === 1} />
          </LabelledLine>
        ))}
      </dl>
      {member.kind === "data" && role !== "none" && (
        <div class="tools">
          {stopped === null ? (
            <>
              <ActionButton act={{ kind: "restart-member", member: name }} of={name} isSmall>
                Restart
              </ActionButton>
              <ActionButton act={{ kind: "maintenance", member: name, reason: "" }} of={name} isSmall>
                Maintenance
              </ActionButton>
            </>
          ) : (
            <ActionButton act={{ kind: "start", member: name }} of={name} isSmall>
              {stopped.isHostAway ? "End maintenance" : "Start"}
            </ActionButton>
          )}
        </div>
      )}
    </div>
  );
}

/** One labelled line of a card. */
export function LabelledLine({
  label,
  children,
}: {
  readonly label: string;
  readonly children: ComponentChildren;
}) {
  return (
    <div>
      <dt>{label}</dt>
      <dd>{children}</dd>
    </div>
  );
}

/** The labels for the kinds of files that a disk holds. */
const DISK_USE_LABELS: Readonly<Record<string, string>> = {
  wal: "WAL",
  state: "guacamole",
  member: "guacamole",
};

function Disk({
  disk,
  isOnlyDisk,
}: {
  readonly disk: HostDocument["disks"][number];
  readonly isOnlyDisk: boolean;
}) {
  const { path, places, freeBytes, usedBytes, room } = disk;
  const tone = room === "enough" ? "plain" : room === "low" ? "warn" : "bad";
  const free = `${renderBytes(freeBytes)} free`;
  const purpose = isOnlyDisk
    ? ""
    : ` for ${formatList([...new Set(places.map((diskUse) => DISK_USE_LABELS[diskUse] ?? diskUse))])}`;
  return (
    <span class="disk" title={path}>
      <ProgressBar share={usedBytes / (usedBytes + freeBytes)} tone={tone} />
      {room === "enough" ? `${free}${purpose}` : <Status tone={tone}>{`${room}: ${free}${purpose}`}</Status>}
    </span>
  );
}
