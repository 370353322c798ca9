/** What release 0.9.0 has added to the conversation: two requests, and the module that holds cancel requests. */
import { join } from "node:path";
import { has, LOOK } from "./chapters.ts";
import { type Conversation, CLUSTER_ID as clusterId, STOP } from "./conversation.ts";

export async function converseAsOf090(talk: Conversation): Promise<void> {
  const host = await talk.addHost("m10");
  await host.ask({ kind: "initdb", clusterId, options: { encoding: "UTF8", locale: "C" } });
  await host.ask(talk.configuration(host, 1, null, { parameters: {}, holdsCancels: true }));
  await host.ask({ kind: "read-limits" });
  await host.ask({ kind: "start", epoch: 1 });
  await host.untilSql("SELECT pg_is_in_recovery()");
  await host.askUntil(LOOK, has("look.cancelHold.isLoaded", true));
  await host.ask(STOP);
  talk.scene("settings with the module that holds cancel requests", host);

  const [directory, walDirectory] = [join(host.home, "copy/backups"), join(host.home, "copy/wal")];
  const creates = { kind: "pg_basebackup", directory, walDirectory };
  await host.ask({ kind: "prepare-copy-storage", parent: host.home, originals: [talk.archive], creates });
}
