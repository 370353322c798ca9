/** Text as people save it: the same letters whatever the encoding, or the reason why not. */
import { describe, expect, test } from "bun:test";
import {
  decodeText,
  describeHiddenCharacter,
  normalizeBomAndNewlines,
} from "../../../src/base/plain-text.ts";
import { recorded } from "../../support/wording/outputs.ts";
import { wording } from "../../support/wording/wording.ts";

const utf16 = (text: string, isBigEndian = false) => {
  const bytes = Buffer.from(`\ufeff${text}`, "utf16le");
  return isBigEndian ? bytes.swap16() : bytes;
};

describe("text is accepted", () => {
  test.each([
    ["UTF-8", Buffer.from("Köln\nb\n")],
    ["UTF-8 with its mark", Buffer.from("\ufeffKöln\nb\n")],
    ["UTF-16 of Windows", utf16("Köln\r\nb\r\n")],
    ["UTF-16, the other way round", utf16("Köln\nb\n", true)],
    ["line ends of Windows", Buffer.from("Köln\r\nb\r\n")],
    ["line ends of an old Macintosh", Buffer.from("Köln\rb\r")],
  ])("in %s", (_name, bytes) => {
    expect(decodeText(bytes)).toEqual({ ok: true, value: "Köln\nb\n" });
  });

  test("with a carriage return inside a line, which does not end the line", () => {
    expect(normalizeBomAndNewlines("# a\rb\nc\r\n")).toBe("# a\rb\nc\n");
  });
});

describe("text is refused", () => {
  test.each([
    ["in Latin-1, with the line", Buffer.from("a\nb\nKöln\n", "latin1"), wording("is-not-utf-in-line", "3")],
    ["in UTF-16 without its mark", Buffer.from("host all", "utf16le"), wording("holds-nul-characters")],
    ["in half of UTF-16", Buffer.from([0xff, 0xfe, 0x00, 0xd8]), wording("begins-as-utf-does")],
  ])("%s", (_name, bytes, reason) => {
    const decoded = decodeText(bytes);
    expect(decoded.ok ? "" : decoded.error).toContain(reason);
  });
});

test("an invisible character is reported by its name", () => {
  expect(describeHiddenCharacter("a\u00a0b")).toContain("U+00A0");
  expect(describeHiddenCharacter("a\u00a0b")).toEqual(recorded("no-break-space"));
  expect(describeHiddenCharacter("a\u200bb")).toContain("U+200B");
  expect(describeHiddenCharacter("a\u200bb")).toEqual(recorded("zero-width-space"));
  expect(describeHiddenCharacter("a b")).toBeNull();
});
