import type { PoolerDocument } from "../../api/pooler/pooler-documents.ts";
import type { ClusterDocument } from "../../api/status/cluster-documents.ts";
import { usePolledRoute } from "../client/use-read.ts";
import { Card, Note, Status, WhenLoaded } from "../parts/blocks.tsx";
import { TextWithCommands } from "../parts/command.tsx";
import { durabilityOf } from "../parts/durability.ts";
import { formatList, formatTimeSpan } from "../parts/format-text.ts";
import { MemberState, PoolerState, renderLag, renderReplayLag } from "../parts/member-state.tsx";
import { Table } from "../parts/table.tsx";
import { LogicalReplication } from "./logical.tsx";

interface Props {
  readonly cluster: ClusterDocument;
}

/** The screen that shows the standbys, the replication slots, logical replication and the poolers. */
export function ReplicationScreen({ cluster }: Props) {
  return (
    <>
      <Standbys cluster={cluster} />
      {cluster.reign !== null && (
        <>
          <Slots cluster={cluster} />
          <LogicalReplication version={cluster.generation} />
        </>
      )}
      {cluster.members.some(({ pooler }) => pooler !== undefined) && <Poolers />}
    </>
  );
}

function Standbys({ cluster }: Props) {
  const { value: topology } = usePolledRoute(
    "GET /v1/topology",
    {},
    { everyMs: 30_000, version: cluster.generation },
  );
  const delayOf = (name: string) => topology?.members.find((each) => each.name === name)?.delay;
  return (
    <Card title="Standbys">
      <p>
        {durabilityOf(cluster).long} {cluster.site?.text}
      </p>
      {topology?.notice != null && (
        <Note tone="plain">
          <TextWithCommands text={topology.notice} />
        </Note>
      )}
      <Table
        rows={cluster.members.filter(({ role }) => role === "standby")}
        empty="There is no standby."
        columns={[
          ["Member", ({ name }) => name],
          ["State", (member) => <MemberState member={member} />],
          ["Streams from", ({ state, follows }) => (state === "streaming" ? follows : null) ?? "–"],
          [
            "Mode",
            ({ name, isInCohort, tags }) => {
              const delay = delayOf(name);
              return [
                isInCohort ? "synchronous" : "asynchronous",
                ...(delay == null ? [] : [`${formatTimeSpan(delay.ms)} delay`]),
                ...(tags.isNoFailover || delay != null ? ["never promoted"] : []),
              ].join(", ");
            },
          ],
          ["Receive lag", ({ lagBytes }) => renderLag(lagBytes)],
          ["Replay lag", renderReplayLag],
        ]}
      />
    </Card>
  );
}

function Slots({ cluster }: Props) {
  const read = usePolledRoute(
    "GET /v1/replication/slots",
    {},
    { everyMs: 5_000, version: cluster.generation },
  );
  return (
    <Card title="Replication slots">
      <WhenLoaded read={read}>
        {(slots) => (
          <Table
            rows={slots}
            empty="No slot is managed by guacamole."
            columns={[
              ["Slot", ({ name, isDeclared }) => (isDeclared ? name : `${name} (being dropped)`)],
              ["For", ({ owner }) => owner ?? "a client"],
              [
                "In use on",
                ({ members }) =>
                  formatList(members.filter(({ isActive }) => isActive).map(({ member }) => member)) || "–",
              ],
              [
                "Retained WAL",
                ({ members }) => {
                  const retainedBytes = members.flatMap(({ keptBytes }) => keptBytes ?? []);
                  return renderLag(retainedBytes.length === 0 ? null : Math.max(...retainedBytes));
                },
              ],
              [
                "Ready on",
                ({ members }) =>
                  members.map(({ member, isReady, problem }) => (
                    <Status key={member} tone={isReady ? "good" : "warn"}>
                      {isReady ? member : `not ${member}`}
                      {problem !== null && `: ${problem}`}
                    </Status>
                  )),
              ],
            ]}
          />
        )}
      </WhenLoaded>
    </Card>
  );
}

function describeModes({ mode, isModeChosen, roles = {} }: PoolerDocument["settings"]): string {
  const rolesWithOtherMode = Object.entries(roles).flatMap(([role, roleSettings]) =>
    (roleSettings.mode ?? mode) === mode ? [] : [role],
  );
  const exceptions =
    rolesWithOtherMode.length === 0
      ? ""
      : `, but ${mode === "session" ? "transaction" : "session"} for ${formatList(rolesWithOtherMode)}`;
  return `Pool mode: ${mode}${isModeChosen === false ? " (not chosen)" : ""}${exceptions}.`;
}

function Poolers() {
  const read = usePolledRoute("GET /v1/pooler", {}, { everyMs: 5_000 });
  return (
    <Card title="Poolers">
      <WhenLoaded read={read}>
        {({ settings, hosts, notices, unheard }) => (
          <>
            <p>{describeModes(settings)}</p>
            {notices.map((notice) => (
              <Note key={notice} tone="warn">
                <TextWithCommands text={notice} />
              </Note>
            ))}
            <Table
              rows={hosts}
              columns={[
                ["Host", ({ member }) => member],
                [
                  "State",
                  ({ state, problem }) => (
                    <>
                      <PoolerState state={state} /> {problem}
                    </>
                  ),
                ],
                ["Address", ({ address }) => address],
                ["Writes go to", ({ primary }) => primary ?? "unknown"],
                ["Reads go to", ({ standby }) => standby ?? "unknown"],
                [
                  "Clients",
                  ({ clients, waiting }) =>
                    clients === null ? "unknown" : `${clients}${waiting ? `, ${waiting} waiting` : ""}`,
                ],
              ]}
            />
            {unheard.length > 0 && <p class="quiet">No pooler status from {formatList(unheard)}.</p>}
          </>
        )}
      </WhenLoaded>
    </Card>
  );
}
