/** The route of "Automatic bootstrap" in docs/reference/systemd-and-containers.md. */
import { chmodSync } from "node:fs";
import type { Route } from "../deployment.ts";
import { LocalHosts } from "./local-hosts.ts";

export const CLUSTER_SECRET = "only-for-these-members";

export const BY_BOOTSTRAP: Route<LocalHosts> = {
  title: 'from init = "auto"',
  refusal: LocalHosts.refusal(),
  make: () => new LocalHosts(),
  async setUp(hosts) {
    const { members } = hosts.cluster;
    const addresses = JSON.stringify(members.map(({ host, apiPort }) => `${host.address}:${apiPort}`));
    const section = `[cluster]\nmembers = ${addresses}\nsecret = "${CLUSTER_SECRET}"\n`;
    hosts.editFiles((text) => `init = "auto"\n${text}${section}`);
    for (const { configPath } of members) chmodSync(configPath, 0o600);
    await hosts.startMembers();
    return hosts.deployment;
  },
};
