import { afterAll, expect, test } from "bun:test";
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import {
  createSecretKey,
  decryptState,
  encryptState,
  publicKeyOf,
} from "../../../../src/api/backup/encrypted-state.ts";
import { readKeyFile, writeKeyFile, writeKeyPair } from "../../../../src/cli/backup/key-file.ts";
import { keyIdsOfFile, stateFileName } from "../../../../src/cluster/backup/state-keys.ts";
import { wording } from "../../../support/wording/wording.ts";

const directory = mkdtempSync(join(tmpdir(), "guacamole-key-"));
afterAll(() => rmSync(directory, { recursive: true }));
const [one, other, third] = [await createSecretKey(), await createSecretKey(), await createSecretKey()];

function read(text: string | Uint8Array): Promise<readonly string[]> {
  writeFileSync(join(directory, "read.key"), text);
  return readKeyFile(join(directory, "read.key"));
}

test("each key of the spec opens the state alone, and no other does", async () => {
  const state = { snapshot: Buffer.from("the CA's key"), sealedAtMs: 7 };
  const { keyIds, text } = await encryptState(state, [one, other].map(publicKeyOf));
  for (const key of [one, other]) expect(await decryptState(text, key)).toEqual({ ok: true, value: state });
  expect((await decryptState(text, third)).ok).toBe(false);
  expect((await decryptState(text.replace('"ciphertext":"', '"ciphertext":"AAAA'), one)).ok).toBe(false);
  expect((await decryptState(text.slice(0, -9), one)).ok).toBe(false);
  expect(keyIdsOfFile(stateFileName(keyIds))).toEqual(keyIds);
});

test("a key file is never replaced", async () => {
  const file = join(directory, "orders.key");
  await writeKeyFile(file, one, "orders");
  await expect(writeKeyFile(file, other, "orders")).rejects.toThrow(wording("already-exists"));
  expect(await readKeyFile(file)).toEqual([one]);
  expect(readFileSync(file, "utf8")).toContain(publicKeyOf(one));
});

test("a key is read as mail, Windows and people hand it back", async () => {
  const wrapped = one.replace(/.{60}/g, "$&\r\n  ");
  for (const text of [
    wrapped,
    one.toUpperCase(),
    `key: "${one}"`,
    Buffer.from(`\ufeff${one}\r\n`, "utf16le"),
  ])
    expect(await read(text)).toEqual([one]);
  expect(await read(`${one}\n# next\n${other}\n${one}`)).toEqual([one, other]);
});

test("a wrong or missing digit, and a public key, are named", async () => {
  for (const at of [30, 120]) {
    const mistyped = `${one.slice(0, at)}${one[at] === "0" ? "1" : "0"}${one.slice(at + 1)}`;
    await expect(read(mistyped)).rejects.toThrow(wording("has-damaged-key"));
  }
  await expect(read(one.slice(0, -1))).rejects.toThrow(wording("has-damaged-key"));
  await expect(read(publicKeyOf(one))).rejects.toThrow(wording("has-only-public-key"));
  await expect(read("")).rejects.toThrow(wording("has-no-key"));
});

test("a key for a spec is two files that fit, or none", async () => {
  const path = (name: string) => join(directory, name);
  const publicKey = await writeKeyPair(path("pair.key"), path("pair.pub"));
  expect((await readKeyFile(path("pair.key"))).map(publicKeyOf)).toEqual([publicKey]);
  await expect(writeKeyPair(path("next.key"), path("pair.pub"))).rejects.toThrow(wording("already-exists"));
  expect(existsSync(path("next.key"))).toBe(false);
  expect(readFileSync(path("pair.pub"), "utf8")).toBe(`${publicKey}\n`);
});
