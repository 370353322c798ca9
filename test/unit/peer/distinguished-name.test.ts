/** The expected names are those that release 0.8.0 writes, and has stored as authors. */
import "reflect-metadata";
import { expect, test } from "bun:test";
import { type JsonNameParams, Name } from "@peculiar/x509";
import { formatDistinguishedName } from "../../../src/peer/distinguished-name.ts";

test.each<[string, JsonNameParams]>([
  ["CN=ann, 2.5.4.5=7", [{ CN: ["ann"] }, { "2.5.4.5": [{ printableString: "7" }] }]],
  ["CN=ann, 2.5.4.5=7", [{ CN: ["ann"] }, { "2.5.4.5": [{ utf8String: "7" }] }]],
  ["0.9.2342.19200300.100.1.1=ann", [{ "0.9.2342.19200300.100.1.1": ["ann"] }]],
  ["2.5.4.9=Weg 1\\, Köln", [{ "2.5.4.9": ["Weg 1, Köln"] }]],
  ["CN=a+2.5.4.97=\\#b\\+c", [{ CN: [{ utf8String: "a" }], "2.5.4.97": [{ utf8String: "#b+c" }] }]],
  ["2.5.4.45=#03020007", [{ "2.5.4.45": ["#03020007"] }]],
  ["CN=a\\, UID=b\\, 2.5.4.5=#130137", [{ CN: ["a, UID=b, 2.5.4.5=#130137"] }]],
])("%s keeps its form", (text, attributes) => {
  expect(formatDistinguishedName(new Name(new Name(attributes).toArrayBuffer()))).toBe(text);
});
