/** Times as PostgreSQL's log writes them, with the abbreviation of a zone. */
import { expect, test } from "bun:test";
import { existsSync, readFileSync } from "node:fs";
import { parseRecoveryTarget } from "../../../src/api/backup/restore-request.ts";
import { parseInstant, withZone } from "../../../src/api/http/instant.ts";

const ZONE_LIST = "/usr/share/zoneinfo/zone.tab";

function refusalOf(text: string): string {
  const parsed = parseInstant(withZone(text));
  return parsed.ok ? "" : parsed.error;
}

test.each([
  ["2027-01-08 14:03:11.123456 KST", "2027-01-08 14:03:11.123456+09:00"],
  ["2027-01-08 14:03:11 est", "2027-01-08 14:03:11-05:00"],
  // The clocks in Berlin show this time twice.
  ["2026-10-25 02:30:00.000 CEST", "2026-10-25 02:30:00.000+02:00"],
  ["2026-10-25 02:30:00.000 CET", "2026-10-25 02:30:00.000+01:00"],
  ["2027-01-08 14:03:11.123 +03", "2027-01-08 14:03:11.123 +03"],
  ["2027-01-08 14:03:11.123 UTC", "2027-01-08 14:03:11.123 UTC"],
])("PostgreSQL gets the recovery target %s with an offset, and all its digits", (to, value) => {
  expect(parseRecoveryTarget({ to }, Date.parse("2028-01-01"))).toMatchObject({ kind: "time", value });
});

test.each([
  ["2027-01-08 14:03:11.123", "CST", ["-06:00", "+08:00", "-05:00"]],
  ["2027-07-08 14:03:11.123", "IST", ["+05:30", "+02:00", "+01:00"]],
  ["2027-07-08 14:03", "BST", ["+01:00", "+06:00"]],
  ["2027-07-08 14:03", "CET", ["+01:00"]],
  ["2027-01-08 14:03", "EDT", ["-04:00"]],
  ["2027-01-08 14:03", "XYZ", ["+HH:MM"]],
])("%s %s is refused with the texts to write", (time, zone, offsets) => {
  const texts = refusalOf(`${time} ${zone}`).match(/(?<=')\d[^']+(?=')/g) ?? [];
  expect([...texts]).toEqual(offsets.map((each) => time + each));
});

test("a day that does not exist is refused with an abbreviation too", () => {
  expect(refusalOf("2027-02-30 14:03 KST")).toBe(refusalOf("2027-02-30 14:03Z"));
});

test.skipIf(!existsSync(ZONE_LIST))(
  "what any zone writes is read rightly, or refused with the right text",
  () => {
    const zones = readFileSync(ZONE_LIST, "utf8").match(/(?<=^[A-Z]{2}\t\S+\t)\S+/gm) ?? [];
    const moments = [2020, 2023, 2026, 2027].flatMap((year) => [
      `${year}-01-15T12:00Z`,
      `${year}-07-15T12:00Z`,
    ]);
    const script = 'for zone; do echo "$MOMENTS" | TZ=$zone date -f - "+%F %T|%Z|%:z|%s"; done';
    const env = { ...process.env, MOMENTS: moments.join("\n") };
    const lines = Bun.spawnSync(["sh", "-c", script, "sh", ...zones], { env })
      .stdout.toString()
      .trim()
      .split("\n");
    expect(lines.length).toBeGreaterThan(3_000);
    for (const line of new Set(lines)) {
      const [time, zone, offset, seconds] = line.split("|");
      const parsed = parseInstant(`${time} ${zone}`);
      if (parsed.ok) expect(parsed.value, line).toBe(Number(seconds) * 1_000);
      else expect(parsed.error, line).toContain(`'${time}${offset}'`);
    }
  },
);
