/** A host that nobody has asked for tries to become a member. Even as a witness it would get the CA's key. */
import { expect } from "bun:test";
import { defined } from "../../../../src/base/assert.ts";
import { nextPort } from "../../ports-in-turn.ts";
import { type Run, testedBinary } from "../../tested-binary.ts";
import type { DefaultCluster } from "../default-cluster.ts";
import { outputOf } from "../deployment.ts";
import type { Laws } from "./law.ts";

/** Starts an empty witness on the applications' host. Returns a function that runs a command there. */
async function startStranger({ application, story }: DefaultCluster, name: string, settings = "") {
  const { address, directory } = application;
  const file = application.write(
    `${name}.toml`,
    `name = "${name}"
data-dir = "${directory}/${name}"
${settings}
[api]
listen = "${address}:${nextPort()}"
[peer]
listen = "${address}:${nextPort()}"
[tags]
witness = true
`,
  );
  application.start(testedBinary(), "run", "--config", file);
  const ask = (...words: readonly string[]): Promise<Run> =>
    application.run(testedBinary(), ...words, "--config", file);
  await story.until(`${name} answers`, async () => (await ask("status")).stderr.includes("no cluster yet"));
  return ask;
}

async function apiAddressesOf({ story }: DefaultCluster): Promise<readonly string[]> {
  const { members } = await story.seen("the cluster answers", () => true);
  return members.map(({ apiAddress }) => apiAddress);
}

export const revokedJoinTokenLaws: Laws = (law) => {
  law("a join token admits no host once its creator's token is revoked", async (cluster) => {
    const address = defined((await apiAddressesOf(cluster))[0], "there is a member");
    const admin = JSON.parse(
      await cluster.operate("guacamole token create leaver --scope admin --output json"),
    );
    const request = [
      "-H",
      `Authorization: Bearer ${admin.token}`,
      "--json",
      "{}",
      `https://${address}/v1/members`,
    ];
    const { token } = JSON.parse(
      outputOf("curl", await cluster.application.run("curl", "-fsSk", ...request)),
    );
    expect(await cluster.operate("guacamole token revoke leaver 2>&1")).toContain("join token has ended");

    const ask = await startStranger(cluster, "invited");
    expect((await ask("join", address, "--token", token)).stderr).toContain("join token is not valid");
    expect(await apiAddressesOf(cluster)).toHaveLength(cluster.hosts.length);
  });
};

/** For a route whose hosts have this `[cluster] secret`. */
export const unlistedHostLaws =
  (secret: string): Laws =>
  (law) => {
    law("a host with the secret stays outside while no member lists it, and says why", async (cluster) => {
      const addresses = await apiAddressesOf(cluster);
      const settings = `init = "auto"\n[cluster]\nmembers = ${JSON.stringify(addresses)}\nsecret = "${secret}"`;
      const ask = await startStranger(cluster, "unlisted", settings);
      await cluster.story.until("every member has refused it", async () => {
        const { stderr } = await ask("status");
        return addresses.every((address) => stderr.includes(`${address}: unlisted is not among the hosts`));
      });
      expect(await apiAddressesOf(cluster)).toEqual(addresses);
    });
  };
