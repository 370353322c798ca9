import { describe, expect, test } from "bun:test";
import { withArchiveParametersRetained } from "../../../../src/cluster/parameters/keep-archive.ts";

const ARCHIVING = { archive_mode: "on", archive_command: "put %p", restore_command: "get %f %p" };
const kept = (present: object, wanted?: object): object | undefined =>
  withArchiveParametersRetained({ parameters: present }, wanted && { parameters: wanted })?.parameters;

describe("the parameters of archiving", () => {
  test("stay in each layer, and no others do", () => {
    const present = {
      cluster: { ...ARCHIVING, work_mem: "5MB", jit: "off" },
      primary: { archive_timeout: "1min" },
      standby: { jit: "on" },
      members: { a: { archive_command: "put-a %p", jit: "on" }, b: { jit: "on" } },
    };
    expect(kept(present, { cluster: { work_mem: "6MB" } })).toEqual({
      cluster: { ...ARCHIVING, work_mem: "6MB" },
      primary: { archive_timeout: "1min" },
      members: { a: { archive_command: "put-a %p" } },
    });
  });

  test("stay when the whole section leaves, and make none where there are none", () => {
    expect(kept({ cluster: ARCHIVING })).toEqual({ cluster: ARCHIVING });
    expect(
      withArchiveParametersRetained({ parameters: { cluster: { jit: "on" } }, drift: "report" }),
    ).toBeNull();
  });

  test("give way to the file only in the layer that names them", () => {
    expect(kept({ cluster: ARCHIVING }, { cluster: { archive_mode: "off" } })).toEqual({
      cluster: { ...ARCHIVING, archive_mode: "off" },
    });
    const narrow = { standby: { archive_mode: "off" }, members: { a: { archive_command: "put-a %p" } } };
    expect(kept({ cluster: ARCHIVING }, narrow)).toEqual({ cluster: ARCHIVING, ...narrow });
    expect(kept({ cluster: ARCHIVING }, { cluster: { archive_library: "" } })).toEqual({
      cluster: { ...ARCHIVING, archive_library: "" },
    });
  });

  test("do not override what the file sets for the whole cluster", () => {
    const present = {
      primary: ARCHIVING,
      members: { a: { archive_mode: "off", archive_command: "put-a %p" } },
    };
    const cluster = { archive_mode: "on", archive_command: "new %p" };
    expect(kept(present, { cluster })).toEqual({ cluster, primary: { restore_command: "get %f %p" } });
  });

  test.each(["basic_archive", "$libdir/basic_archive.so"])(
    "include the settings of the library %s",
    (library) => {
      const own = { "basic_archive.archive_directory": "/wal" };
      const present = { cluster: { archive_library: library, "app.tenant": "7" }, members: { a: own } };
      expect(kept(present)).toEqual({ cluster: { archive_library: library }, members: { a: own } });
    },
  );

  test("never have a command beside the file's library", () => {
    expect(kept({ cluster: ARCHIVING }, { cluster: { archive_library: "basic_archive" } })).toEqual({
      cluster: { archive_mode: "on", archive_library: "basic_archive", restore_command: "get %f %p" },
    });
  });
});
