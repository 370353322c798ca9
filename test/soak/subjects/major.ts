/** PostgreSQL's major is upgraded to the newest. Whatever gets in the way, all members end on one major, with every row. */

import { allMajors } from "../../support/postgres/postgres-majors.ts";
import { SAYS } from "../messages.ts";
import { guacamole, insist } from "../operator.ts";
import { SecondSite } from "../second-site.ts";
import { action, Finding, type Subject } from "../subject.ts";

const MAJOR = "select current_setting('server_version_num')::int / 10000";
const TO = String(allMajors().at(-1)?.major);

const upgrade = action({
  name: "major-upgrade",
  kind: "alone",
  weight: 4,
  // The books of backups know one archive.
  fits: ({ major, archive }) => major !== TO && archive === "no",
  choices: { "way-back": ["10m", "0s"], goal: ["upgrade", "upgrade", "upgrade", "rehearse"] },
  causes: (_, { goal }) => (goal === "upgrade" ? [{ kind: "replaces-data" }] : []),
  async run(scene, chosen) {
    const { world } = scene;
    const before = await world.onPrimary([MAJOR]);
    const isRehearsal = chosen.goal === "rehearse";
    const how = isRehearsal ? ["--rehearse"] : ["--way-back", chosen["way-back"]];
    const { outcome, told } = await guacamole(world, ["postgres", "upgrade", "--to", TO, ...how]);
    if (outcome === "refused") return;
    // Prepared transactions, and slots and subscriptions of earlier rounds, are a reason for the checks to say no.
    const isRefused = SAYS.nothingChanged.test(told);
    if (
      scene.isCalm &&
      outcome === "open" &&
      !(isRefused && /logical slot|subscriptions|prepared transactions/.test(told))
    )
      throw new Finding("'postgres upgrade' succeeds with nothing in its way", told);
    await scene.troubles;
    await world.comesTrue("an upgrade ends", async () =>
      (await world.status()).runningOperations.length === 0 ? null : "it runs",
    );
    await insist(world, ["postgres", "finish"], { isNeedless: SAYS.noWayBack });
    const after = await world.onPrimary([MAJOR]);
    const isUnchanged = isRehearsal || isRefused || SAYS.upgradeUndone.test(told);
    if (isUnchanged ? after !== before : outcome === "done" && after !== TO)
      throw new Finding("the major is the one that the upgrade says", `it is ${after}, after ${told}`);
    if (after !== before) world.binDirectory = world.newestBinDirectory;
    const site = new SecondSite(world);
    const servers = [
      ...world.servers,
      ...(site.exists && (await world.status()).site?.other != null ? site.hosts : []),
    ];
    await world.comesTrue("all members of both sites run one major", async () => {
      const majors = await Promise.all(servers.map((host) => host.ask(MAJOR, "postgres")));
      return majors.every((each) => each === after) ? null : majors.join(", ");
    });
  },
});

/** With empty books. */
export const subject = (): Subject => ({ actions: [upgrade] });
