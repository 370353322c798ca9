/** The route of docs/guide/quick-start.md. */
import type { Route } from "../deployment.ts";
import { LocalHosts } from "./local-hosts.ts";

export const BY_COMMANDS: Route<LocalHosts> = {
  title: "from form, join and init",
  refusal: LocalHosts.refusal(),
  make: () => new LocalHosts(),
  async setUp(hosts) {
    await hosts.formByCommands();
    await hosts.on("m1", "guacamole init");
    return hosts.deployment;
  },
};
