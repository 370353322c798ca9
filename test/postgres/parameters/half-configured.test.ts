/** What was asked for and did not come about must not look as if it had: nobody would ask again. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { dirname } from "node:path";
import { hashSettings } from "../../../src/postgres/parameters/render-config.ts";
import { fillDisk, freeDisk, mountRefusal } from "../../support/hosts/small-disk.ts";
import { CLUSTER_ID, epoch, PostgresFarm, type TestServer } from "../../support/postgres/postgres-farm.ts";
import { postgresMajors } from "../../support/postgres/postgres-majors.ts";

const noMount = mountRefusal();
const [installation] = postgresMajors();

describe.skipIf(noMount !== null)(`settings${noMount === null ? "" : ` (${noMount})`}`, () => {
  let farm: PostgresFarm;
  let m1: TestServer;
  const configured = (workMem: string) => {
    const settings = m1.settings({ parameters: { work_mem: workMem } });
    return { kind: "configure", epoch: epoch(1), timelines: [], settings } as const;
  };

  beforeAll(async () => {
    if (installation === undefined) throw new Error("there is a PostgreSQL to test with");
    farm = await PostgresFarm.create(installation);
    m1 = await farm.add("m1", 160);
    const options = { encoding: "UTF8", locale: "C.UTF-8", walSegmentMb: 4 };
    await m1.ask({ kind: "initdb", clusterId: CLUSTER_ID, options });
    await farm.installCertificates(m1);
    await m1.ask(configured("1MB"));
    await m1.ask({ kind: "start", epoch: epoch(1) });
    await m1.probed("standby");
  });

  afterAll(() => farm.remove());

  test("are not reported as in force while a full disk refuses them, and are once there is room", async () => {
    const disk = { dataDirectory: dirname(m1.paths.dataDirectory) };
    fillDisk(disk);
    expect(await m1.refusal(configured("3MB"))).toBe("unavailable");
    await m1.ask({ kind: "reload" });
    expect((await m1.look()).settingsHash).toBeNull();
    freeDisk(disk);
    await m1.ask(configured("3MB"));
    await m1.ask({ kind: "reload" });
    expect((await m1.look()).settingsHash).toBe(hashSettings(configured("3MB").settings));
  });
});
