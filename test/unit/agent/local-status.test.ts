import { expect, test } from "bun:test";
import { readLocalStatus } from "../../../src/agent/local-status.ts";
import type { LocalPostgres } from "../../../src/agent/ports.ts";
import type { ProbedStatus } from "../../../src/cluster/probed-server.ts";
import type { SupervisorReport } from "../../../src/supervisor/socket/protocol.ts";
import { answering } from "../../support/answering.ts";
import { clusterState, epoch, lsn, primary, promises, standby, timeline } from "../../support/situation.ts";
import { CONSISTENT_DATA, EMPTY_REPORT, RUNNING_POSTMASTER } from "../../support/supervisor-report.ts";
import { wording } from "../../support/wording/wording.ts";

const LOOK: SupervisorReport = {
  ...EMPTY_REPORT,
  dataDirectory: {
    ...CONSISTENT_DATA,
    clusterId: clusterState().clusterId,
    systemIdentifier: "7",
    timeline: timeline(2),
    checkpointLsn: lsn(60),
    state: "shut down in recovery",
  },
  postmaster: RUNNING_POSTMASTER,
  promises: promises(),
  ancestors: [],
  ancestorsOf: timeline(2),
  hasStandbySignal: true,
  stampMs: 1,
};

function local(report: SupervisorReport | Error, probe: ProbedStatus = standby()): LocalPostgres {
  return {
    supervisor: {
      request: answering(async () => {
        if (report instanceof Error) throw report;
        return { ok: true, look: report };
      }),
      onEvent: () => () => {},
    },
    probe: {
      readStatus: async () => probe,
      provision: async () => {},
      unblockReplay: async () => {},
      leavingClients: async () => ({ pids: [], committingPids: [], isCrowded: false }),
      terminateReaders: async () => undefined,
      sparedProcesses: async () => [],
      checkpoint: async () => {},
      switchWal: async () => {},
      check: async () => ({ connection: "works", write: "unknown", detail: null }),
    },
    settings: { listenAddresses: "", port: 1, socketDirectory: "" },
    hashSettings: () => "",
  };
}

const never = () => ({ synchronous: { names: "", sinceLsn: lsn(0) }, standbys: [], commitWaitMs: null });

test("readLocalStatus() uses SQL while a postmaster runs", async () => {
  expect((await readLocalStatus(local(LOOK), never)).postgres).toEqual(standby());
});

test("readLocalStatus() uses the control file if none runs", async () => {
  const { postgres } = await readLocalStatus(local({ ...LOOK, postmaster: null }), never);
  expect(postgres).toMatchObject({ kind: "stopped", systemIdentifier: "7", isClean: true });
});

test("readLocalStatus() reports 'unknown' and the reason without a supervisor", async () => {
  const mute: ProbedStatus = { kind: "unresponsive", detail: "no answer" };
  const { postgres } = await readLocalStatus(local(new Error("nobody there"), mute), never);
  expect(postgres).toEqual({ kind: "unknown", detail: "nobody there" });
});

test("readLocalStatus() reports to clients what SQL says if only the supervisor does not answer", async () => {
  const { postgres } = await readLocalStatus(local(new Error("nobody there")), never);
  expect(postgres).toEqual({ kind: "unknown", detail: "nobody there", bySql: standby() });
});

test("readLocalStatus() trusts nothing in a directory that is being rewound", async () => {
  const work = { kind: "rewind", phase: "copying", doneBytes: null, totalBytes: null } as const;
  const torn = { kind: "foreign", detail: "no marker" } as const;
  const { postgres } = await readLocalStatus(
    local({ ...LOOK, postmaster: null, dataDirectory: torn, work }),
    never,
  );
  expect(postgres).toEqual({ kind: "starting", detail: "rewind: copying" });
});

test("readLocalStatus() calls a primary one whose history file has vanished", async () => {
  const { synchronous, ancestors, ...seen } = primary(1, []);
  const probe = { ...seen, standbys: [], synchronousStandbyNames: synchronous.names, waitingCommits: [] };
  const without: SupervisorReport = { ...LOOK, ancestorsOf: timeline(1), ancestors: [] };
  const lineage = { timeline: seen.timeline, ancestors };
  const { postgres } = await readLocalStatus(local(without, probe), never, { lineage });
  expect(postgres).toMatchObject({ kind: "primary", ancestors });
});

test("readLocalStatus() never reports the old timeline's history for the new one", async () => {
  const { synchronous, ancestors: _, ...seen } = primary(1, [], { timeline: timeline(3) });
  const probe: ProbedStatus = {
    ...seen,
    standbys: [],
    synchronousStandbyNames: synchronous.names,
    waitingCommits: [],
  };
  const before: SupervisorReport = { ...LOOK, ancestors: [{ timeline: timeline(1), endLsn: lsn(10) }] };
  const after: SupervisorReport = {
    ...LOOK,
    stampMs: 2,
    promises: promises({ newestEpoch: epoch(4), walEpoch: epoch(4) }),
    ancestorsOf: timeline(3),
    ancestors: [...before.ancestors, { timeline: timeline(2), endLsn: lsn(20) }],
  };
  const lookTwice = async (...looks: SupervisorReport[]) => {
    const left = [...looks];
    const postgres = local(before, probe);
    const supervisor = {
      ...postgres.supervisor,
      request: answering(async () => ({ ok: true, look: left.shift() ?? before })),
    };
    return readLocalStatus({ ...postgres, supervisor }, never);
  };
  const seenAfter = { kind: "primary", ancestors: after.ancestors } as const;
  expect((await lookTwice(before, after)).postgres).toMatchObject(seenAfter);
  expect((await lookTwice(after)).postgres).toMatchObject(seenAfter);
  const underWay = { kind: "starting", detail: wording("promotion-is-under-way") } as const;
  expect((await lookTwice(before, before)).postgres).toEqual(underWay);
  // By the promises from before it, this primary was never appointed, and its own member would stop it.
  const { promises: promised, stampMs } = await lookTwice(before, after);
  expect(promised.walEpoch).toBe(epoch(4));
  // A lease counts from the beginning of the look.
  expect(stampMs).toBe(1);
});

test("readLocalStatus() reports the last whole record of a standby whose stream ended with a page", async () => {
  const received = async (receivedLsn: number, report: SupervisorReport) => {
    const ended = standby({ walReceiver: null, receivedLsn: lsn(receivedLsn), replayedLsn: lsn(5_000) });
    const { postgres } = await readLocalStatus(local(report, ended), never);
    return postgres.kind === "standby" ? postgres.receivedLsn : null;
  };
  expect(await received(16_384, { ...LOOK, wholeLsn: lsn(9_000) })).toBe(lsn(9_000));
  expect(await received(16_000, { ...LOOK, wholeLsn: lsn(9_000) })).toBe(lsn(16_000));
  // The supervisor may not know. Too much is safe, and too little is not.
  expect(await received(16_384, LOOK)).toBe(lsn(16_384));
});

test("readLocalStatus() reports the mark of a timeline that a standby reached during the look", async () => {
  const left: SupervisorReport[] = [{ ...LOOK, timelineMark: "old" }];
  const after: SupervisorReport = { ...LOOK, ancestorsOf: timeline(3), timelineMark: "new" };
  const postgres = local(LOOK, standby({ timeline: timeline(3) }));
  const supervisor = {
    ...postgres.supervisor,
    request: answering(async () => ({ ok: true, look: left.shift() ?? after })),
  };
  expect((await readLocalStatus({ ...postgres, supervisor }, never)).timelineMark).toBe("new");
});

test("readLocalStatus() asks again for a missing mark only while the standby is not in the epoch", async () => {
  const looksIn = async (number: number) => {
    let looks = 0;
    const look = { ...LOOK, ancestorsOf: timeline(3), promises: { ...LOOK.promises, walEpoch: epoch(4) } };
    const postgres = local(look, standby({ timeline: timeline(3) }));
    const request = answering(async () => {
      looks += 1;
      return { ok: true, look };
    });
    const supervisor = { ...postgres.supervisor, request };
    await readLocalStatus({ ...postgres, supervisor }, never, { epoch: epoch(number) });
    return looks;
  };
  expect([await looksIn(4), await looksIn(5)]).toEqual([1, 2]);
});
