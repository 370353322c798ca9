/** What a host says of its slots, its rules and its history, for the plan of a takeover. */
import type { TimelineId } from "../../../src/base/ids.ts";
import type { Lsn } from "../../../src/base/lsn.ts";
import type { AccessFacts, RuleFile } from "../../../src/cluster/adopt/access-facts.ts";
import type { HistoryFacts } from "../../../src/cluster/adopt/existing-data.ts";
import type { SlotFacts } from "../../../src/cluster/adopt/slot-facts.ts";

export const SLOTS: SlotFacts = {
  all: [],
  receiver: { slot: null },
  subscriptions: [],
  settings: { wal_level: "replica", max_replication_slots: "10", primary_slot_name: "" },
};

function fileOf(path: string, text: string): RuleFile {
  const lines = text.split("\n").map((line, at) => ({ place: `${path}:${at + 1}`, text: line }));
  return { lines, faults: [], included: [], edited: [] };
}

export function accessOf(hba: string, ident = ""): AccessFacts {
  const files = { hba: fileOf("/etc/pg_hba.conf", hba), ident: fileOf("/etc/pg_ident.conf", ident) };
  return { ...files, hasTls: true, systemUser: "postgres", roles: [], connectionLimit: -1 };
}

export function historyOf(isStandby: boolean, more: Partial<HistoryFacts["data"]> = {}): HistoryFacts {
  const [timeline, lsn] = [1 as TimelineId, (2 ** 30) as Lsn];
  const data = {
    systemIdentifier: "1",
    checkpoint: { timeline, lsn },
    beganAt: null,
    ancestors: [],
    redoLsn: lsn,
    newestTimeline: timeline,
    isPrimary: !isStandby,
    isBackup: false,
    isToRecover: false,
    marker: null,
    pages: [],
    consistentAt: null,
    ...more,
  };
  return { data, fromLsn: (2 ** 29) as Lsn, newestLsn: lsn };
}
