/** What release 0.8.0 has added to the record files, by which a copy of a running server is recognized. It has no new request. */
import { renameSync } from "node:fs";
import { IS_PRIMARY, LOOK } from "./chapters.ts";
import { type Conversation, CLUSTER_ID as clusterId, reign, STOP } from "./conversation.ts";
import { filesOf } from "./scenes.ts";
import { runAsOwner, type SpokenHost } from "./spoken-host.ts";

const RECORD = "data.guacamole/noted-data.json";
/** A record from before the promotion is of another epoch, and says nothing about the server that stops. */
const RUNNING = /"walEpoch":1,.*"server":/;

export async function converseAsOf080(talk: Conversation): Promise<void> {
  const host = await talk.addHost("m9");
  await host.ask({ kind: "initdb", clusterId, options: { encoding: "UTF8", locale: "C" } });
  await host.ask(talk.configuration(host, 1, null, { parameters: {} }));
  await host.ask({ kind: "start", epoch: 1 });
  await host.untilSql("SELECT pg_is_in_recovery()");
  await host.ask({ kind: "promote", ...reign(1), needsLease: false });
  await host.untilSql(IS_PRIMARY);
  host.sql("CHECKPOINT");
  await untilRecorded(host, RECORD, RUNNING);
  await host.ask(STOP);
  await untilRecorded(host, RECORD, /"stoppedServer"/);
  talk.scene("data whose server has shut down cleanly", host);

  await host.ask({ kind: "start", epoch: 1 });
  await host.untilSql("SELECT true");
  await untilRecorded(host, RECORD, RUNNING);
  runAsOwner("cp", "-a", host.data, `${host.data}-copy`);
  renameSync(host.data, `${host.data}-original`);
  renameSync(`${host.data}-copy`, host.data);
  await untilRecorded(host, "data/guacamole.json", /"foundBy"/);
  await host.ask(STOP);
  talk.scene("a copy that has taken the place of a running server's data", host);
}

/** No answer has these fields, so this waits until the file has them. */
async function untilRecorded(host: SpokenHost, path: string, fields: RegExp): Promise<void> {
  await host.askUntil(LOOK, () => fields.test(filesOf(host.home)[path] ?? ""));
}
