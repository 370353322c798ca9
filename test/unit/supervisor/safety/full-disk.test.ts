import { expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { withNewestEpoch, withPledge } from "../../../../src/supervisor/safety/fencing-state.ts";
import { FencingStore } from "../../../../src/supervisor/safety/fencing-store.ts";
import { mountRefusal, TinyDisk } from "../../../support/hosts/small-disk.ts";
import { epoch } from "../../../support/situation.ts";
import { fileOfEachTest } from "./state-directory.ts";

const mountPoint = fileOfEachTest("full");

test.skipIf(mountRefusal() !== null)(
  "pledges can be written to a full disk, also repeatedly (needs mounts)",
  () => {
    const disk = TinyDisk.mount(mountPoint(), 1);
    try {
      const file = join(disk.directory, "promises.json");
      const store = new FencingStore(file);
      store.save(withNewestEpoch(store.current, epoch(1)));
      disk.fill();
      expect(() => writeFileSync(join(disk.directory, "more"), "x")).toThrow("ENOSPC");
      for (const value of [1, 2, 3, 4, 5]) {
        store.save(withPledge(store.current, epoch(value)));
        expect(new FencingStore(file).current.pledgedEpoch).toBe(epoch(value));
      }
    } finally {
      disk.unmount();
    }
  },
);
