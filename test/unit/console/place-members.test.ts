import { expect, test } from "bun:test";
import * as fc from "fast-check";
import type { ClusterDocument } from "../../../src/api/status/cluster-documents.ts";
import { placeMembers } from "../../../src/console/now/place-members.ts";
import { membersWithOtherSite, OTHER_SITE } from "../../../src/console/site/with-site.ts";
import { HEALTHY, memberWith } from "./cluster-of.ts";

const PRIMARY = memberWith("m1", { role: "primary", state: "running", follows: null });

test("a cascade stands behind its source, and a member that is not heard has no line", () => {
  const members = [
    PRIMARY,
    memberWith("m2"),
    memberWith("m3", { follows: "m2" }),
    memberWith("m4", { follows: "m2", state: "unreachable" }),
  ];
  expect(
    placeMembers(members).map(({ member, source, column, row, rows }) => [
      member.name,
      source,
      column,
      row,
      rows,
    ]),
  ).toEqual([
    ["m1", null, 0, 0, 2],
    ["m2", "m1", 1, 0, 1],
    ["m3", "m2", 2, 0, 1],
    ["m4", null, 1, 1, 1],
  ]);
});

test("whoever follows whom, also in a circle, each member has one place of its own", async () => {
  const sources = fc.array(fc.option(fc.integer({ min: 1, max: 9 })), { maxLength: 8 });
  await fc.assert(
    fc.property(sources, fc.boolean(), (numbers, hasPrimary) => {
      const standbys = numbers.map((number, at) =>
        memberWith(`m${at + 2}`, { follows: number === null ? null : `m${number}` }),
      );
      const members = hasPrimary ? [PRIMARY, ...standbys] : standbys;
      const places = placeMembers(members);
      expect(places.map(({ member }) => member.name).toSorted()).toEqual(members.map(({ name }) => name));
      const cells = places.flatMap(({ column, row, rows }) =>
        Array.from({ length: rows }, (_, at) => `${column} ${row + at}`),
      );
      expect(new Set(cells).size).toBe(cells.length);
    }),
  );
});

test("a source stands before the head, and the site that follows behind the primary", () => {
  const site = {
    other: "b",
    hosts: [],
    source: null,
    isStreaming: true,
    lagBytes: 0,
    heardAgoMs: 0,
    problem: null,
    text: "",
  };
  const sourcesOf = (cluster: ClusterDocument) =>
    placeMembers(membersWithOtherSite(cluster)).map(({ member, source }) => [member.name, source]);
  const following = [memberWith("m1", { follows: null }), memberWith("m2")];
  expect(
    sourcesOf({ ...HEALTHY, members: following, site: { ...site, role: "standby", head: "m1" } }),
  ).toEqual([
    [OTHER_SITE, null],
    ["m1", OTHER_SITE],
    ["m2", "m1"],
  ]);
  expect(
    sourcesOf({ ...HEALTHY, members: [PRIMARY], site: { ...site, role: "primary", head: null } }).at(-1),
  ).toEqual([OTHER_SITE, "m1"]);
});
