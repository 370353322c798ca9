import { join } from "node:path";
import { SyslogForwarder } from "../agent/history/syslog-forwarder.ts";
import { describeChange } from "../api/history/describe-audit.ts";
import { hostFacts } from "../config/host-facts.ts";
import { syslogTargetName } from "../config/syslog-target.ts";
import type { MemberProcessOptions } from "../host/member-options.ts";
import { openSyslog } from "../logging/syslog-link.ts";

/**
 * Creates the forwarder of the audit trail to syslog, from the host's configuration file. Returns null if the
 * file names no syslog daemon.
 */
export function syslogForwarderOf({
  config,
  clock,
  log,
  version,
}: MemberProcessOptions): SyslogForwarder | null {
  const { syslog } = config;
  if (syslog === null) return null;
  return new SyslogForwarder({
    target: syslogTargetName(syslog.target),
    facility: syslog.facility,
    describeChange,
    open: () => openSyslog(syslog, clock),
    positionFile: join(config.dataDir, "audit-sent"),
    hostName: hostFacts().hostName,
    version,
    processId: process.pid,
    clock,
    log,
  });
}
