/** The primary's preferred zone. */
import { insist } from "../operator.ts";
import { action, type Subject } from "../subject.ts";

/** Enough for a return, unless a trouble or a closed maintenance window is in its way. */
const RETURN_MS = 8_000;

const prefer = action({
  name: "preferred-zone",
  kind: "alone",
  weight: 2,
  choices: { goes: ["on-request", "by-itself", "at-a-failover"] },
  causes: (_, { goes }) => (goes === "at-a-failover" ? [] : [{ kind: "moves-primary" }]),
  async run(scene, { goes }) {
    const { world, cast } = scene;
    const { standby } = cast;
    // Each host has a zone of its own, so the zone names the member that is to take over.
    const zone = `near-${standby.name}`;
    if ((await scene.operate(["member", "set", standby.name, "--zone", zone])).outcome !== "done") return;
    const returns = goes === "by-itself" ? ["--return-after", "1s"] : [];
    const { outcome } = await scene.operate(["topology", "set", "--preferred-zone", zone, ...returns]);
    if (outcome === "refused") return;
    if (outcome === "done" && goes === "on-request") {
      const answer = await scene.operate(["switchover", "--preferred-zone"]);
      await scene.ifDone(
        answer,
        "a switchover to a zone that is done has brought the primary there",
        async () =>
          (await standby.ask("select pg_is_in_recovery()")) === "f" ? null : `${standby.name} is not primary`,
      );
    }
    if (goes === "by-itself") await Bun.sleep(RETURN_MS);
    await scene.troubles;
    // A return in a later round would undo what its commands do, and the warning would stay.
    await insist(world, ["topology", "set", "--preferred-zone="]);
  },
});

/** With empty books. */
export const subject = (): Subject => ({ actions: [prefer] });
