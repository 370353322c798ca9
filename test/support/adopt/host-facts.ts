/** What a host says for the plan of a takeover. */

import type { Result } from "../../../src/base/result.ts";
import type { ExistingServer, ExistingSetting } from "../../../src/cluster/adopt/existing-server.ts";
import type { HostFacts } from "../../../src/cluster/adopt/host.ts";
import { NO_CUSTOM_TLS } from "../../../src/cluster/identity/custom-tls.ts";
import { accessOf, historyOf, SLOTS } from "./slots-and-rules.ts";

export const setting = (name: string, value: string, source: ExistingSetting["source"] = "file") => ({
  name,
  value,
  source,
});

export const EXISTING: ExistingServer = {
  version: "17.5",
  isStandby: false,
  hasSuperuser: true,
  configFile: "/etc/postgresql/17/main/postgresql.conf",
  hba: "host all all all scram-sha-256\n",
  ident: "",
  settings: [
    setting("work_mem", "7MB"),
    setting("port", "5432"),
    setting("external_pid_file", "/run/17.pid"),
  ],
  databases: [{ name: "orders", bytes: 1024 }],
  tablespaces: [],
  slots: [],
  standbys: [],
  extensions: [],
  refusedWal: null,
  service: null,
  manager: null,
};

export const NO_FORMER_WAYS: HostFacts["former"] = {
  configurations: [],
  units: [],
  whyNoUnits: null,
  manager: null,
  guardLine: "include_if_exists = '/data.guacamole/guard-former.conf'",
};

export const NO_TLS: HostFacts["tls"] = {
  former: null,
  offered: NO_CUSTOM_TLS,
  places: {
    certificate: "/s/server.crt",
    key: "/s/server.key",
    authorities: "/s/ca.crt",
    revocations: "/s/revoked.crl",
  },
  dataDirectory: "/data",
};

/** A server that neither sends nor receives WAL. */
const ALONE: HostFacts["replication"] = {
  synchronousStandbyNames: "",
  synchronousCommit: "on",
  delayMs: 0,
  receiver: null,
  port: 5432,
  senders: [],
  addresses: [],
};

export function hostFactsOf(
  server: Result<ExistingServer, string>,
  more: Partial<HostFacts> = {},
): HostFacts {
  return {
    // One on each line.
    server,
    slots: server.ok ? SLOTS : null,
    access: server.ok ? accessOf(server.value.hba, server.value.ident) : null,
    history: server.ok ? historyOf(server.value.isStandby) : null,
    tls: NO_TLS,
    patroni: null,
    replication: server.ok ? ALONE : null,
    former: NO_FORMER_WAYS,
    equipment: { extensions: null, closedDirectories: [], whyNoPrograms: null, unreadable: [] },
    lostEnvironment: [],
    ...more,
  };
}
