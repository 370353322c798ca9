import { expect, test } from "bun:test";
import { maskPoolerLog } from "../../../../src/cluster/monitoring/pooler-messages.ts";

const AT = "2026-03-01 10:00:00.123 UTC [41]";
const CLIENT = "C-0x55d0: shop/hunter2@10.0.0.7:40112";
const HIDDEN = "C-0x55d0: ***@10.0.0.7:40112";
const SERVER = "S-0x55e8: shop/app@[::1]:5432";

test.each([
  "LOG listening on 0.0.0.0:6432",
  "LOG got SIGHUP, re-reading config",
  "LOG PAUSE command issued",
  `LOG ${SERVER} closing because: server conn crashed? (age=12s)`,
])("PgBouncer's own words stay: %s", (message) => {
  expect(maskPoolerLog(`${AT} ${message}\n`)).toBe(`${AT} ${message}\n`);
});

test.each([
  [`LOG ${CLIENT} login attempt: db=shop user=hunter2 tls=no`, `LOG ${HIDDEN} login attempt: ***`],
  [
    `LOG ${CLIENT} closing because: unsupported startup parameter in options: a.key=hunter2 (age=0s)`,
    `LOG ${HIDDEN} closing because: unsupported startup parameter *** (age=0s)`,
  ],
  [
    `WARNING ${SERVER} server login failed: FATAL invalid value "hunter2"\nand hunter2`,
    `WARNING ${SERVER} server login failed: FATAL ***`,
  ],
  ["ERROR a message of a later release: hunter2", "ERROR ***"],
])("what clients and servers have said is left out: %s", (message, shown) => {
  expect(maskPoolerLog(`${AT} ${message}\n`)).toBe(`${AT} ${shown}\n`);
});
