import { expect, test } from "bun:test";
import {
  SIGNED_OUT_MAX,
  SIGNED_OUT_PER_CALLER_MAX,
  withSignedOut,
} from "../../../../src/cluster/console/signed-out.ts";

const sessions = (count: number, by: (at: number) => string) =>
  Array.from({ length: count }, (_, at) => ({ id: `s${at}`, by: by(at), endsAtMs: 1_000 + at }));
const NEW = { id: "new", by: "ann", endsAtMs: 9_000 };

test("only sessions that have ended make room", () => {
  const full = sessions(SIGNED_OUT_MAX, (at) => `caller-${at}`);
  expect(withSignedOut(full, NEW, 999)).toBeNull();
  expect(withSignedOut(full, NEW, 1_000)).toEqual([...full.slice(1), NEW]);
});

test("one caller cannot fill the list", () => {
  const own = sessions(SIGNED_OUT_PER_CALLER_MAX, () => "ann");
  expect(withSignedOut(own, NEW, 0)).toBeNull();
  expect(withSignedOut(own, { ...NEW, by: "bob" }, 0)).toHaveLength(own.length + 1);
});

test("a session is listed once", () => {
  expect(withSignedOut([NEW], NEW, 0)).toEqual([NEW]);
});
