/** A stopped member is told where others are: it looks there first until the log says another address. */
import { expect, test } from "bun:test";
import type { LogIndex, MemberId } from "../../../src/base/ids.ts";
import type { Change } from "../../../src/cluster/command.ts";
import type { ClusterState } from "../../../src/cluster/state.ts";
import { peersOf } from "../../../src/consensus/peer-list.ts";
import { createAuthority } from "../../../src/peer/certificates.ts";
import { setAddresses } from "../../../src/recovery/set-address-command.ts";
import { createStoreForNewCluster, loadIdentity } from "../../../src/store/identity.ts";
import { storePaths } from "../../../src/store/marker.ts";
import { wording } from "../../support/wording/wording.ts";
import {
  CLUSTER,
  command,
  commandEntry,
  configEntry,
  formCommand,
  inDirectory,
  M1,
  M2,
  member,
  openStore,
  RULES,
  write,
} from "../store/sample.ts";

const TOKEN: Change = { kind: "create-join-token", tokenId: "j", secretHash: "h", expiresAtMs: 9_999 };
const JOIN: Change = { kind: "add-member", member: member(M2, "m2", "10.0.0.2:8009"), joinTokenId: "j" };

async function stoppedMember(dataDir: string): Promise<void> {
  const { database } = storePaths(dataDir);
  const authority = await createAuthority(CLUSTER, Date.now());
  const entries = [configEntry(1, 1, [M1]), commandEntry(2, 1, formCommand(authority))];
  createStoreForNewCluster({
    databasePath: database,
    clusterId: CLUSTER,
    memberId: M1,
    entries,
    rules: RULES,
  });
  const store = openStore(database);
  const committed = [commandEntry(3, 1, command("t", TOKEN)), commandEntry(4, 1, command("a", JOIN))];
  write(store, { entries: committed, committed });
  store.close();
}

function addressesOfOthers(dataDir: string, members: ClusterState["members"]): readonly string[] {
  const identity = loadIdentity(storePaths(dataDir).database);
  if (identity === null) throw new Error("there is a member");
  return peersOf(identity, { members }, 4 as LogIndex).flatMap(({ address, formerAddress }) =>
    formerAddress === undefined ? [address] : [address, formerAddress],
  );
}

test("an address that was set comes before the one in the log, until that changes", () =>
  inDirectory(async (dataDir) => {
    await stoppedMember(dataDir);
    const here = member(M1, "m1");
    const before = [here, member(M2, "m2", "10.0.0.2:8009")];
    expect(addressesOfOthers(dataDir, before)).toEqual(["10.0.0.2:8009"]);
    const tell = (m2: string) =>
      setAddresses({
        dataDir,
        addresses: new Map([
          ["m1", "10.0.1.1"],
          ["m2", m2],
        ]),
      });
    for (const [given, address] of [
      ["10.0.1.2", "10.0.1.2:8009"],
      ["fd00::2", "[fd00::2]:8009"],
      ["m2.example:9009", "m2.example:9009"],
    ] as const) {
      expect(await tell(given)).toEqual({
        ok: true,
        value: [{ name: "m2", address, insteadOf: "10.0.0.2:8009" }],
      });
      expect(addressesOfOthers(dataDir, before)).toEqual([address, "10.0.0.2:8009"]);
    }
    expect(addressesOfOthers(dataDir, [here, member(M2, "m2", "10.0.2.2:8009")])).toEqual(["10.0.2.2:8009"]);
    const newMachine = member("00000000-0000-4000-8000-000000000009" as MemberId, "m2", "10.0.0.2:8009");
    expect(addressesOfOthers(dataDir, [here, newMachine])).toEqual(["m2.example:9009", "10.0.0.2:8009"]);
  }));

test("a member that this host does not know yet does not keep it from looking for the others", () =>
  inDirectory(async (dataDir) => {
    await stoppedMember(dataDir);
    const addresses = new Map([
      ["m2", "10.0.1.2"],
      ["m4", "10.0.1.4"],
    ]);
    expect(await setAddresses({ dataDir, addresses })).toEqual({
      ok: true,
      value: [
        { name: "m2", address: "10.0.1.2:8009", insteadOf: "10.0.0.2:8009" },
        { name: "m4", address: null, insteadOf: null },
      ],
    });
  }));

test("an unknown member is refused with the names of all, and an invalid address is refused", () =>
  inDirectory(async (dataDir) => {
    await stoppedMember(dataDir);
    const said = async (name: string, address: string) => {
      const answer = await setAddresses({ dataDir, addresses: new Map([[name, address]]) });
      return answer.ok ? "" : answer.error;
    };
    expect(await said("m4", "10.0.1.4")).toContain(wording("there-is-no-member-members", "m1, m2"));
    expect(await said("m2", "10.0.1.2:99999")).toContain(wording("not-address"));
  }));
