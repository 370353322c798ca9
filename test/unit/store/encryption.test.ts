/** What may hold secrets is not readable from a member's files without its key. */
import { Database } from "bun:sqlite";
import { describe, expect, test } from "bun:test";
import { createHmac } from "node:crypto";
import {
  chmodSync,
  chownSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import * as fc from "fast-check";
import type { ClusterState } from "../../../src/cluster/state.ts";
import { createStoreForNewCluster } from "../../../src/store/identity.ts";
import { storePaths } from "../../../src/store/marker.ts";
import { inspectStore } from "../../../src/store/recover.ts";
import { RowCipher } from "../../../src/store/row-cipher.ts";
import { readSymlinkedKey, revokeGroupAccessToKey, storeKeyPathOf } from "../../../src/store/store-key.ts";
import { wording } from "../../support/wording/wording.ts";
import {
  CLUSTER,
  commandEntry,
  configEntry,
  formCommand,
  inDirectory,
  M1,
  openStore,
  RULES,
} from "./sample.ts";

const PLACE = "raft_log 7 1 command";
const KEY = new Uint8Array(32).fill(7);
const SECRET = "MIGHAgEAMBMGByqGSM49AgEG";

/** The database of a member whose authority has a recognisable key. */
function formIn(directory: string): string {
  const databasePath = storePaths(directory).database;
  const command = formCommand({ certificatePem: "certificate", privateKeyPem: SECRET });
  const entries = [configEntry(1, 1, [M1]), commandEntry(2, 1, command)];
  createStoreForNewCluster({ databasePath, clusterId: CLUSTER, memberId: M1, entries, rules: RULES });
  return databasePath;
}

function holding(directory: string, text: string): readonly string[] {
  return readdirSync(directory).filter((name) => readFileSync(join(directory, name)).includes(text));
}

const keyOf = (state: ClusterState | null) => state?.authority.privateKeyPem;

describe("an encrypted value", () => {
  const cipher = new RowCipher(KEY);

  test("is read back only in its own place and with its own key", async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 300 }), (value) => {
        const sealed = cipher.encrypt(PLACE, value);
        expect(Buffer.from(cipher.decrypt(PLACE, sealed) ?? []).equals(value)).toBe(true);
        expect(cipher.decrypt(PLACE, sealed)?.byteLength).toBe(value.byteLength);
        expect(cipher.decrypt("raft_log 8 1 command", sealed)).toBeNull();
        const other = new RowCipher(new Uint8Array(32));
        expect(other.decrypt(PLACE, sealed)).toBeNull();
        expect([other.usesOtherKey(sealed), cipher.usesOtherKey(sealed)]).toEqual([true, false]);
      }),
    );
  });

  test("is refused if a bit is changed, if it is cut short, or if it is not encrypted", () => {
    const sealed = cipher.encrypt(PLACE, new TextEncoder().encode("a value"));
    for (let bit = 0; bit < sealed.byteLength * 8; bit += 1) {
      const changed = sealed.slice();
      changed[bit >> 3] = (changed[bit >> 3] ?? 0) ^ (1 << (bit & 7));
      expect(cipher.decrypt(PLACE, changed)).toBeNull();
    }
    for (let length = 0; length < sealed.byteLength; length += 1)
      expect(cipher.decrypt(PLACE, sealed.subarray(0, length))).toBeNull();
    expect(cipher.decrypt(PLACE, '{"kind":"form"}')).toBeNull();
  });

  test("never has the same ciphertext twice", () => {
    const value = new Uint8Array(64);
    const seen = new Set(
      Array.from({ length: 100 }, () => Buffer.from(cipher.encrypt(PLACE, value)).toString("hex", 29)),
    );
    expect(seen.size).toBe(100);
  });

  test("is AES-256-GCM for another implementation too", async () => {
    const sealed = Buffer.from(cipher.encrypt(PLACE, new TextEncoder().encode("a value")));
    const derived = createHmac("sha256", KEY).update(sealed.subarray(5, 29)).digest();
    const key = await crypto.subtle.importKey("raw", new Uint8Array(derived), "AES-GCM", false, ["decrypt"]);
    const algorithm = {
      name: "AES-GCM",
      iv: new Uint8Array(12),
      additionalData: new TextEncoder().encode(PLACE),
    };
    const clear = await crypto.subtle.decrypt(algorithm, key, new Uint8Array(sealed.subarray(29)));
    expect(new TextDecoder().decode(clear)).toBe("a value");
  });
});

describe("a member's files", () => {
  test("contain no plain secret, and the member can read them", () =>
    inDirectory((directory) => {
      const path = formIn(directory);
      const store = openStore(path);
      expect(keyOf(store.state)).toBe(SECRET);
      expect(holding(directory, SECRET)).toEqual([]);
      // Were the snapshot not whole, there would be nothing to find.
      store.writeSnapshot(join(directory, "snapshot"));
      expect(holding(directory, SECRET)).toEqual(["snapshot"]);
      store.close();
      expect(keyOf(inspectStore(path).state)).toBe(SECRET);
    }));
});

describe("an encryption key", () => {
  test("that is missing is not created again, and the message names it", () =>
    inDirectory((directory) => {
      const path = formIn(directory);
      const key = storeKeyPathOf(path);
      renameSync(key, `${key}.away`);
      expect(() => openStore(path)).toThrow(wording("is-gone-and-without", key, path));
      expect(inspectStore(path).flaws.join()).toContain(wording("is-gone-and-without-it-cannot"));
      expect(readdirSync(directory)).not.toContain("store.key");
      renameSync(`${key}.away`, key);
      openStore(path).close();
    }));

  test("may be gone for a while: the supervisor lends it to the member that it starts", () =>
    inDirectory((directory) => {
      const path = formIn(directory);
      const key = storeKeyPathOf(path);
      // As a credential of systemd, which goes with its unit.
      const elsewhere = join(directory, "credential");
      renameSync(key, elsewhere);
      symlinkSync(elsewhere, key);
      const lent = readSymlinkedKey(key);
      expect(lent).toMatch(/^[0-9a-f]{64}$/);
      rmSync(elsewhere);
      expect(() => openStore(path)).toThrow(wording("is-gone-and-without-it-cannot"));
      process.env["GUACAMOLE_STORE_KEY"] = lent ?? "";
      try {
        openStore(path).close();
      } finally {
        delete process.env["GUACAMOLE_STORE_KEY"];
      }
    }));

  test.skipIf(process.getuid?.() !== 0)(
    "may be a file of root's that an access list opens to one user (needs root)",
    () =>
      inDirectory((directory) => {
        const path = formIn(directory);
        chmodSync(storeKeyPathOf(path), 0o440);
        openStore(path).close();
        expect(revokeGroupAccessToKey(storeKeyPathOf(path))).toBe(false);
        chownSync(storeKeyPathOf(path), 1, 1);
        expect(() => openStore(path)).toThrow(wording("can-be-read-by-other-users"));
        expect(revokeGroupAccessToKey(storeKeyPathOf(path))).toBe(false);
        // Root reads for the member.
        chownSync(directory, 1, 1);
        openStore(path).close();
      }),
  );

  test("that a volume has opened to its group is read by all, and closed by a start alone", () =>
    inDirectory((directory) => {
      const path = formIn(directory);
      const key = storeKeyPathOf(path);
      chmodSync(key, 0o660);
      expect(inspectStore(path).flaws).toEqual([]);
      expect(statSync(key).mode & 0o777).toBe(0o660);
      expect([revokeGroupAccessToKey(key), revokeGroupAccessToKey(key)]).toEqual([true, false]);
      expect(statSync(key).mode & 0o777).toBe(0o600);
    }));

  test("that may not be looked at is not taken for one that is gone", () =>
    inDirectory((directory) => {
      const path = formIn(directory);
      const key = storeKeyPathOf(path);
      rmSync(key);
      // Root may look everywhere, but not at a link that leads to itself.
      symlinkSync(key, key);
      expect(() => openStore(path)).toThrow(wording("cannot-read", key));
    }));

  test("is created for an empty database", () =>
    inDirectory((directory) => {
      const path = formIn(directory);
      const raw = new Database(path);
      raw.run("DELETE FROM raft_log");
      raw.run("DELETE FROM sm_state");
      raw.close();
      rmSync(storeKeyPathOf(path));
      expect(() => openStore(path)).toThrow(wording("log-in-is-damaged-do"));
      expect(readdirSync(directory)).toContain("store.key");
    }));

  test.each([
    ["of another member", `${"ab".repeat(32)}\n`, 0o600, wording("was-written-with-another-key")],
    ["that is none", "secret\n", 0o600, wording("is-not-key-of-guacamole")],
    ["that others may read", `${"ab".repeat(32)}\n`, 0o644, wording("store-key-can-be-read-by-other")],
  ])("%s is refused with a clear message", (_, text, mode, message) =>
    inDirectory((directory) => {
      const path = formIn(directory);
      const key = storeKeyPathOf(path);
      writeFileSync(key, text);
      chmodSync(key, mode);
      expect(() => openStore(path)).toThrow(message);
    }),
  );

  test("can be a symbolic link to another place", () =>
    inDirectory((directory) => {
      const path = formIn(directory);
      const key = storeKeyPathOf(path);
      const elsewhere = join(directory, "elsewhere");
      renameSync(key, elsewhere);
      symlinkSync(elsewhere, key);
      const store = openStore(path);
      expect(keyOf(store.state)).toBe(SECRET);
      store.close();
      rmSync(elsewhere);
      expect(() => openStore(path)).toThrow(wording("is-gone-and-without-it-cannot"));
      expect(readFileSync(path).byteLength).toBeGreaterThan(0);
    }));
});
