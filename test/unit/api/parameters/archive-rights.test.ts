/** Only `admin` ends archiving, whichever way it is asked for. */

import { describe, expect, test } from "bun:test";
import type { ParametersDocument } from "../../../../src/api/parameters/parameter-documents.ts";
import { ok } from "../../../../src/base/result.ts";
import { ARCHIVE_PARAMETERS } from "../../../../src/cluster/parameters/parameter-rules.ts";
import {
  CONNECTIONS,
  type Fake,
  living,
  NO_FINDINGS,
  OPERATOR,
  read,
  request,
  stateOf,
  WORK_MEM,
} from "../fixture.ts";

const ARCHIVING: Readonly<Record<string, string>> = {
  archive_mode: "on",
  archive_timeout: "1min",
  archive_command: "",
  archive_library: "$libdir/basic_archive",
  "basic_archive.archive_directory": "/backup/wal",
  restore_command: "cp /backup/wal/%f %p",
};

function archiving(): Fake {
  const fake = living({ spec: { ...stateOf().spec, postgres: { parameters: { cluster: ARCHIVING } } } });
  fake.hosts["read-settings"] = () => ok({ ...NO_FINDINGS, settings: [WORK_MEM, CONNECTIONS] });
  return fake;
}

const fake = archiving();
const whole = (parameters: object) => ({ postgres: { parameters } });

async function expectRefused(method: string, path: string, body?: object): Promise<void> {
  const answer = await request(fake, method, path, body, {}, OPERATOR);
  expect([path, body, answer.status, fake.commands]).toEqual([path, body, 403, []]);
}

describe("an operator", () => {
  test.each([...ARCHIVE_PARAMETERS, "basic_archive.archive_directory"])(
    "changes %s nowhere",
    async (name) => {
      for (const spelled of [name, name.toUpperCase(), ` ${name} `]) {
        const set = { [spelled]: "0" };
        for (const layers of [
          { cluster: set },
          { primary: set },
          { standby: set },
          { members: { m1: set } },
        ]) {
          await expectRefused("PATCH", "/v1/parameters", layers);
          const sent = whole({ ...layers, cluster: { ...ARCHIVING, ...layers.cluster } });
          for (const query of ["", "?dryRun=true"]) await expectRefused("PUT", `/v1/spec${query}`, sent);
        }
        await expectRefused("PATCH", "/v1/parameters", { cluster: { [spelled]: null } });
        await expectRefused("PUT", "/v1/spec?keepArchive=true", whole({ primary: { [spelled]: "" } }));
      }
      const { [name]: _, ...others } = ARCHIVING;
      await expectRefused("PUT", "/v1/spec", whole({ cluster: others }));
      const shown = await request(fake, "GET", `/v1/parameters?name=${name}`);
      expect((await read<ParametersDocument>(shown)).parameters).toMatchObject([{ needs: "admin" }]);
    },
  );

  test("neither removes the section, nor goes back to an earlier version", async () => {
    await expectRefused("PUT", "/v1/spec", { postgres: null });
    await expectRefused("POST", "/v1/spec/history/1/rollback");
  });

  test.each([
    ["", ARCHIVING],
    ["?keepArchive=true", {}],
  ])("applies a file that leaves the archive as it is: %s", async (query, kept) => {
    const own = archiving();
    const body = whole({ cluster: { ...kept, work_mem: "8MB" } });
    expect((await request(own, "PUT", `/v1/spec${query}`, body, {}, OPERATOR)).status).toBe(200);
    expect(own.state?.spec.postgres?.parameters?.cluster).toEqual({ ...ARCHIVING, work_mem: "8MB" });
  });
});
