/** Production's loops for the WAL that members need and for horizons, with their ways to the model of PostgreSQL. */

import type { SupervisorPort } from "../../../src/agent/ports.ts";
import { WalRetentionLoop } from "../../../src/agent/replication/wal-retention-loop.ts";
import type { SideLoop } from "../../../src/agent/side-loops.ts";
import { HorizonWatch } from "../../../src/agent/status/horizon-watch.ts";
import type { ThisMember } from "../../../src/agent/this-member.ts";
import type { Lsn } from "../../../src/base/lsn.ts";
import type { Consensus } from "../../../src/cluster/consensus.ts";
import type { MemberStatus } from "../../../src/cluster/observation.ts";
import type { Host } from "../control-plane/host.ts";
import type { MemberProcess } from "../control-plane/member-process.ts";
import { ModelSlotsPort } from "../control-plane/model-slots.ts";
import type { World } from "../control-plane/world.ts";
import { type ModelKeeping, RECORD_BYTES } from "./model-keeping.ts";

const YOUNG = { database: "postgres", age: 1 };

export function keepingLoops(
  world: World,
  host: Host,
  keeping: ModelKeeping,
  process: MemberProcess,
  parts: ThisMember & { readonly supervisor: SupervisorPort },
): readonly SideLoop[] {
  const { horizons } = keeping;
  const port = new ModelSlotsPort(world, host, process);
  const { recordsKept } = world.surroundings(() => {});
  const consensus = {
    get state() {
      const { state } = parts.consensus;
      return { ...state, reign: inBytes(state.reign) };
    },
    get observations() {
      const all = [...parts.consensus.observations];
      return new Map(all.map(([id, seen]) => [id, { ...seen, status: statusInBytes(seen.status) }]));
    },
  } as unknown as Consensus;
  const keepSettings = () =>
    port.ask(({ raisedRecords }) => ({
      ownBytes: recordsKept() * RECORD_BYTES,
      raisedBytes: raisedRecords === null ? null : raisedRecords * RECORD_BYTES,
      isRaisedInFiles: raisedRecords !== null,
      maxWalBytes: 64 * RECORD_BYTES,
      slotsFromLsn: keeping.slotFrom === null ? null : keeping.slotFrom * RECORD_BYTES,
    }));
  const idAges = () =>
    port.ask(() => ({
      transaction: YOUNG,
      multixact: YOUNG,
      holder: null,
      changedRows: 0,
      holdingSlots: [...horizons].map(([name, at]) => ({
        name,
        restartLsn: at as Lsn,
        isActive: false,
        holdsCatalogs: false,
      })),
    }));
  const releaseHorizon = (slot: string) => port.ask(() => void horizons.delete(slot));
  const server = { keepSettings };
  const status = () => {
    const own = parts.status();
    return own && statusInBytes(own);
  };
  return [
    new WalRetentionLoop({ ...parts, consensus, status, server }),
    new HorizonWatch({ ...parts, local: { supervisor: parts.supervisor, idAges, releaseHorizon } }),
  ];
}

function statusInBytes(status: MemberStatus): MemberStatus {
  const { postgres, reach } = status;
  return { ...status, postgres: inBytes(postgres), ...(reach && { reach: inBytes(reach) }) };
}

const converted = new WeakMap<object, unknown>();

/** The same value, with its positions in bytes instead of records. */
function inBytes<T>(value: T): T {
  if (typeof value !== "object" || value === null) return value;
  if (!converted.has(value)) {
    const convert = ([key, each]: [string, unknown]) =>
      [key, typeof each === "number" && /lsn$/i.test(key) ? each * RECORD_BYTES : inBytes(each)] as const;
    converted.set(
      value,
      Array.isArray(value) ? value.map(inBytes) : Object.fromEntries(Object.entries(value).map(convert)),
    );
  }
  return converted.get(value) as T;
}
