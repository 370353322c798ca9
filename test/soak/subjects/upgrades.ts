/** guacamole is replaced on one host after another: the previous release by this build, or this build by another one. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { writeAnotherBuild } from "../../support/releases/installed-binary.ts";
import { testedBinary } from "../../support/tested-binary.ts";
import type { Host } from "../host.ts";
import { SAYS } from "../messages.ts";
import { insist } from "../operator.ts";
import { formerRelease } from "../shape.ts";
import { action, Finding, type Subject } from "../subject.ts";
import type { World } from "../world.ts";

const startTimes = async (world: World): Promise<string> =>
  (await Promise.all(world.servers.map((host) => host.ask("select pg_postmaster_start_time()")))).join(", ");

async function replace(world: World, host: Host, binary: string): Promise<void> {
  world.say(`guacamole is replaced on ${host.name}`);
  host.install(binary);
  host.signal("member", "SIGTERM");
  const version = (await Bun.$`${binary} version`.text()).replace("guacamole ", "").trim();
  await world.comesTrue("a member comes back with the new program", async () => {
    const { release } = (await world.status()).members.find(({ name }) => name === host.name) ?? {};
    if (release === version) return null;
    return `${host.name} runs ${release}`;
  });
}

/** With empty books. */
export const subject = (): Subject => {
  let upgrades = 0;
  const upgrade = action({
    name: "upgrade",
    kind: "alone",
    choices: { first: ["standbys", "primary"], finish: ["yes", "yes", "no"] },
    async run({ world, cast, isCalm }, { first, finish }) {
      const isFromRelease = formerRelease(world.shape) !== null && upgrades++ === 0;
      const another = join(world.directory, "another");
      if (!isFromRelease && !existsSync(another)) await writeAnotherBuild(another);
      const tested = world.stock(testedBinary());
      world.binary = isFromRelease || world.binary === another ? tested : another;
      // The other build is this one with a patched name, and tells that name from the same one that it is sent.
      if (world.binary === another) world.expectedWarnings.add("releases-differ");
      const others = [...world.members].filter((host) => host !== cast.primary);
      const before = await startTimes(world);
      for (const host of first === "primary" ? [cast.primary, ...others] : [...others, cast.primary])
        await replace(world, host, world.binary);
      const after = await startTimes(world);
      if (isCalm && after !== before)
        throw new Finding("PostgreSQL runs on through an upgrade", `${before} became ${after}`);
      if (finish === "yes") await insist(world, ["upgrade", "finish"], { isNeedless: SAYS.upgradeFinished });
    },
  });
  return { actions: [upgrade] };
};
