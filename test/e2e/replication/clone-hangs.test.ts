/** A clone from a backup whose storage hangs gives way to a copy of the primary. */
import { expect } from "bun:test";
import { rmSync } from "node:fs";
import { OWN_BACKUPS } from "../../support/backup/backup-tools.ts";
import {
  aStandby,
  baseBackupsSent,
  beginHeldClone,
  clusterWithDisks,
  expectEqual,
  hardGateOf,
  onPrimary,
  openGate,
  reinit,
  setUpForClones,
  writeWal,
} from "../../support/backup/clone-story.ts";
import { describeLife } from "../../support/cluster-life.ts";
import { MountNamespace } from "../../support/hosts/mount-namespace.ts";
import { wording, wordingLike } from "../../support/wording/wording.ts";

describeLife(
  "clones whose storage hangs",
  () => clusterWithDisks(OWN_BACKUPS),
  (part) => {
    part("the operator chooses the primary instead", async (life) => {
      await setUpForClones(life, OWN_BACKUPS);
      await OWN_BACKUPS.backUp(life);
      await writeWal(life, 2);
      const [standby, sent] = [await aStandby(life), baseBackupsSent(life)];
      await beginHeldClone(life, standby);
      expect(await reinit(life, standby, "--from-primary")).toEndWith(
        wording("decision-streams", standby.name),
      );
      await expectEqual(life, standby);
      expect(baseBackupsSent(life)).toBeGreaterThan(sent);
      openGate(life);
    });

    part("commits need the member, and the program does not end", async (life) => {
      const [standby, other] = await life.standbys();
      if (standby === undefined || other === undefined) throw new Error("a standby is missing");
      await beginHeldClone(life, standby, hardGateOf(life));
      await life.cluster.killEverything(other);
      await life.until("the primary is copied", async () =>
        wordingLike("and-commits-need-this-member", wordingLike("no-progress-for", /\d+/)).test(
          (await life.ask(await life.primary(), "operation", "list", "--output", "json")).stdout,
        ),
      );
      await onPrimary(life, "update account set n = n + 1");
      expect(life.countEvents(standby, "supervisor.clone.not-removed")).toBe(1);
      rmSync(hardGateOf(life));
      await life.cluster.start(other);
      await expectEqual(life, standby);
    });
  },
  OWN_BACKUPS.refusal ?? MountNamespace.refusal(),
);
