import { expect, test } from "bun:test";
import { streamsToMember } from "../../../src/supervisor/front/server-guard.ts";

test.each([
  ["postgres: m1: walsender guacamole_replicator 10.0.0.2(4711) streaming 0/3000148", true],
  ["postgres: walsender guacamole_replicator 10.0.0.2(4711)", true],
  ['postgres: m1: walsender guacamole_replicator 10.0.0.2(4711) sending backup "clone"', false],
  ["postgres: m1: walsender postgres [local] streaming 0/3000148", false],
  ["postgres: m1: walsender cdc shop 10.0.0.9(4711) START_REPLICATION", false],
  ["postgres: m1: guacamole_replicator postgres 10.0.0.2(4711) idle", false],
])("whether '%s' streams to a member: %p", (title, expected) => {
  expect(streamsToMember(title)).toBe(expected);
});
