/** Which member makes a backup if none is named. */
import { expect, test } from "bun:test";
import {
  type BackupMemberPreferences,
  chooseBackupMember,
} from "../../../../src/decision/backup/choose-source.ts";
import type { ClusterSnapshot } from "../../../../src/decision/cluster-snapshot.ts";
import { clusterState, id, observation, primary, standby } from "../../../support/situation.ts";

type Postgres = NonNullable<Parameters<typeof observation>[1]["postgres"]>;

/** As m1 sees it, the primary. */
function chosen(
  m2: Postgres,
  m3: Postgres,
  delayed: readonly string[] = [],
  m1: Postgres = primary(1, []),
  {
    tools = {},
    ...request
  }: BackupMemberPreferences & { tools?: Record<string, "none" | "pgbackrest"> } = {},
): string {
  const state = clusterState();
  const delays = Object.fromEntries(delayed.map((name) => [name, { delayMs: 3_600_000 }]));
  const seen = (name: string, postgres: Postgres) =>
    observation(name, { postgres, more: { backupTool: tools[name] ?? "pg_basebackup" } });
  const source = chooseBackupMember(
    {
      selfId: id("m1"),
      selfStatus: seen("m1", m1).status,
      state: { ...state, spec: { ...state.spec, replication: { delays } } },
      observations: new Map(
        Object.entries({ m2, m3 }).map(([name, postgres]) => [id(name), seen(name, postgres)]),
      ),
    } as unknown as ClusterSnapshot,
    request,
  );
  return source.ok ? source.value.name : source.error.detail;
}

const apart = standby({ walReceiver: null });

test("a standby that streams is copied, and never a delayed one", () => {
  expect(chosen(standby(), standby())).toBe("m3");
  expect(chosen(standby(), standby(), ["m3"])).toBe("m2");
  expect(chosen(standby(), apart)).toBe("m2");
  expect(chosen(standby(), standby({ isPaused: true }))).toBe("m2");
});

test("the primary comes before a standby that gets no WAL, which is better than nothing", () => {
  expect(chosen(apart, standby(), ["m3"])).toBe("m1");
  expect(chosen(apart, standby(), ["m3"], apart)).toBe("m2");
});

test("the host's tool decides too, and another member follows one that has failed", () => {
  const among = (request: Parameters<typeof chosen>[4]) =>
    chosen(standby(), standby(), [], primary(1, []), request);
  expect(among({ tools: { m3: "none" } })).toBe("m2");
  expect(among({ tools: { m1: "pgbackrest", m2: "pgbackrest", m3: "pgbackrest" }, avoid: "m1" })).toBe("m1");
  expect(among({ avoid: "m3" })).toBe("m2");
  expect(among({ prefersPrimary: true })).toBe("m1");
  expect(among({ tools: { m1: "none", m2: "none", m3: "none" } })).toContain("postgres.backup-dir");
});
