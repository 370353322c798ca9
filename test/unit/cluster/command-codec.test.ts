import { expect, test } from "bun:test";
import { decodeEntry, encodeCommand, encodeOpenSession } from "../../../src/cluster/command-codec.ts";
import { wording } from "../../support/wording/wording.ts";
import { tokenCommand } from "../store/sample.ts";

const text = (data: Uint8Array) => new TextDecoder().decode(data);
const bytes = (value: unknown) => new TextEncoder().encode(JSON.stringify(value));

const COMMAND = tokenCommand("c1");
const SESSION = { client: "one", sequence: 7, acknowledged: 5 };

test("a single command has encoding version 1", () => {
  expect(JSON.parse(text(encodeCommand(COMMAND)))).toEqual({ v: 1, command: COMMAND });
});

test("every encoded command is decoded unchanged", () => {
  expect(decodeEntry(encodeCommand(COMMAND))).toEqual({ kind: "command", command: COMMAND, session: null });
  expect(decodeEntry(encodeCommand(COMMAND, SESSION))).toEqual({
    kind: "command",
    command: COMMAND,
    session: SESSION,
  });
  expect(decodeEntry(encodeOpenSession("one"))).toEqual({ kind: "open-session", client: "one" });
});

test("an unknown encoding stops the member instead of being guessed", () => {
  expect(() => decodeEntry(bytes({ v: 4, command: COMMAND }))).toThrow(wording("upgrade-this-member-first"));
  expect(() => decodeEntry(bytes({ command: COMMAND }))).toThrow(wording("upgrade-this-member-first"));
});
