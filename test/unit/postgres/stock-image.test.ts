import { expect, test } from "bun:test";
import { NEWEST_TESTED_MAJOR } from "../../../src/cluster/members/tested-majors.ts";
import { containerInstallAdvice, majorOfImage } from "../../../src/postgres/stock-image.ts";

test("new data gets the image's major, unless that is untested or no number", () => {
  expect(majorOfImage({ PG_MAJOR: "17" })).toBe(17);
  for (const PG_MAJOR of [undefined, "", "9.6", "17beta", `${NEWEST_TESTED_MAJOR + 1}`])
    expect(majorOfImage({ PG_MAJOR })).toBeNull();
});

test("only in an image is another image the way to a missing major", () => {
  expect(containerInstallAdvice(17, { PG_MAJOR: "18" })).toContain("SECOND_MAJOR=17");
  expect(containerInstallAdvice(17, {})).toBeNull();
});
