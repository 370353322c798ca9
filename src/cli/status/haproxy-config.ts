/**
 * Renders a whole configuration of HAProxy 2.4 or later for a cluster.
 *
 * HAProxy limits a check's TLS handshake to the check's interval, so a frequent check fails on a busy host.
 * The frequent checks therefore only choose where new sessions go, and where none passes, HAProxy uses a
 * server that a patient check vouches for. Sessions are ended by proof, which is that another member is the
 * primary, or by a patient check.
 *
 * A member holds the check of a server that is down, and answers as soon as it passes. Members that answer at
 * once are asked again after `downinter`, which therefore must not get shorter.
 *
 * HAProxy 3.2 and later keep the connection of a check that fails, which saves up to half of the handshakes.
 * A check that passes gives it up, because a kept connection would hide that the host accepts no new ones.
 *
 * Each check has a backend of its own with the APIs' addresses, which the servers that carry sessions track.
 * An API may have another name than its PostgreSQL, and HAProxy would resolve a check's `addr` only once.
 */

import { isLocalHost } from "./dsn-notices.ts";
import { type KnownNames, resolversSection, serverLine, withoutName } from "./haproxy-names.ts";

export interface BalancedMember {
  readonly name: string;
  readonly apiAddress: string;
  readonly postgresAddress: string;
  /** Absent if the member's host has no pooler. */
  readonly poolerAddress?: string | undefined;
}

export interface HaproxyRequest {
  readonly clusterName: string;
  /** The members that have PostgreSQL. */
  readonly members: readonly BalancedMember[];
  readonly knownNames: KnownNames;
  /** The CA certificates (PEM) that vouch for the members' APIs. */
  readonly caPem: string;
  readonly heartbeatTimeoutMs: number;
  /** The IP address at which HAProxy accepts clients. */
  readonly bind: string;
  readonly writePort: number;
  readonly readPort: number;
  readonly poolerPort: number;
}

/** The shortest time that a patient check allows for a handshake, and again for the answer. */
const PATIENT_CHECK_MS_MIN = 2_000;
/** The interval at which the primary is asked whether it still is the primary. */
const PRIMARY_CHECK_MS = 1_000;
/** The time for the handshake of that check. A lost packet delays the news of a new primary by this long. */
const PRIMARY_HANDSHAKE_MS = 500;
/** How long before HAProxy's timeout a member ends the hold of a check. */
const HOLD_MARGIN_MS = 300;
/** The interval of the check of a host, which is also the time that its kernel has to accept a connection. */
const HOST_CHECK_MS = 500;
const HOST_RECHECK_MS_MIN = 50;
/** The number of failed checks in a row after which a host, or a standby, loses its sessions. */
const FAILURES_MAX = 4;
/** How long a connection is idle before its first keepalive probe. Firewalls forget an idle connection. */
const KEEPALIVE_IDLE_SECONDS = 5;
const KEEPALIVE_INTERVAL_SECONDS_MIN = 2;
/** Linux refuses a count of probes above 127. */
const KEEPALIVE_INTERVALS_MAX = 120;
/** How long a client on another host may answer no probe. PostgreSQL waits as long for its own clients. */
const SILENT_CLIENT_MS = 120_000;
/** HAProxy allocates memory for each descriptor that it may open. This is its own default in new versions. */
const DESCRIPTORS_MAX = 1_048_576;
/**
 * HAProxy replaces `.FILE` with the path of the configuration, which contains the CA certificates. It would
 * keep no connection of `check-ssl`.
 */
const WITH_TLS = `check ssl verify required ca-file "\${.FILE}"`;
/** These lines begin each backend of HTTP checks. HAProxy keeps connections only in this mode. */
const HTTP_CHECKS = `  mode http
  http-reuse always
  option httpchk
`;
/** Without these words, HAProxy asks the member to close the connection. */
const KEEP_ALIVE = " ver HTTP/1.1 hdr Host guacamole hdr Connection keep-alive";

/** Returns the text of `haproxy.cfg`. @throws {CliError} if a member's address cannot be written in it. */
export function renderHaproxyConfig(request: HaproxyRequest): string {
  const { clusterName, heartbeatTimeoutMs, caPem } = request;
  const prefix = clusterName.replaceAll(/[^\w.-]/g, "_");
  const followsNames = request.knownNames.values().some(({ isFollowed }) => isFollowed);
  return `# HAProxy for the PostgreSQL cluster ${prefix}, with a heartbeat timeout of ${heartbeatTimeoutMs} ms.
# Run 'guacamole haproxy' again when members, poolers or that timeout change, and before a new CA signs.
global
  # Delete these two lines where HAProxy does not start as root, as in a pod.
  user haproxy
  group haproxy
  max-spread-checks 1ms
.if version_atleast(2.6)
  fd-hard-limit ${DESCRIPTORS_MAX}
.endif
.if version_atleast(3.4)
  # This changes nothing, but HAProxy warns without it.
  chroot /
.endif

defaults
  mode tcp
  option tcpka
${keepalives(request)}\
  # Without this, a session that is still connecting to a dead host would outlast the end of all others.
  option abortonclose
  # This is the longest that HAProxy allows, so that it ends no long query and no idle session.
  timeout client 24d
  timeout server 24d
  # Java waits for the server's answer when it closes a connection, and a dead host sends none.
  timeout server-fin 1s
  timeout connect ${patientMsOf(heartbeatTimeoutMs / 2)}ms
  timeout check ${answerMsOf(request)}ms
  default-server rise 1
.if version_atleast(3.2)
  default-server check-reuse-pool
.endif

${followsNames ? resolversSection(prefix) : ""}\
${[writeSections, readSections, poolerSections].map((render) => render(prefix, request)).join("")}\
# The checks trust these CA certificates, which they read from this file.
.if 0
${caPem.trim()}
.endif
`;
}

/**
 * Returns the settings of the keepalive probes. They outlast the patient checks, so they end a session only
 * where no check runs, as in the old process after a reload.
 *
 * `tcp-ut` is left out on purpose. Linux applies it also to a running server that does not read, so it would
 * end a COPY that waits for a lock.
 */
function keepalives({ heartbeatTimeoutMs, bind }: HaproxyRequest): string {
  const probes = (side: string, silenceMs: number) => {
    const seconds = silenceMs / 1_000;
    const interval = Math.max(KEEPALIVE_INTERVAL_SECONDS_MIN, Math.ceil(seconds / KEEPALIVE_INTERVALS_MAX));
    // A silence may begin just before the first probe, so only the time from that to the last one counts.
    return `  ${side}tcpka-idle ${KEEPALIVE_IDLE_SECONDS}s
  ${side}tcpka-intvl ${interval}s
  ${side}tcpka-cnt ${Math.ceil(seconds / interval) + 1}
`;
  };
  const serverMs = FAILURES_MAX * patientMsOf(heartbeatTimeoutMs / 2) + 1_000;
  const clients = isLocalHost(bind) ? "" : probes("cli", Math.max(SILENT_CLIENT_MS, serverMs));
  return `  # Probes keep idle sessions known to firewalls, and find a dead host after a reload has stopped the checks.
${probes("srv", serverMs)}${clients}`;
}

function writeSections(prefix: string, request: HaproxyRequest): string {
  const { members, heartbeatTimeoutMs } = request;
  const server = serverWriter(prefix, request);
  const backend = (member: BalancedMember) => `backend ${prefix}_write_${member.name}
  use-server ${member.name} if TRUE
  retries 0
  default-server on-marked-down shutdown-sessions
  ${server(member.name, member.postgresAddress)} backup track ${prefix}_leader/${member.name}
${lines(
  members.filter((other) => other !== member),
  ({ name, postgresAddress }) =>
    `${server(name, withoutName(postgresAddress))} track ${prefix}_primary/${name} on-marked-up shutdown-backup-sessions`,
)}
`;
  const apiServers = lines(members, ({ name, apiAddress }) => server(name, apiAddress));
  return `# These checks find the primary. Their failure ends no session.
backend ${prefix}_primary
${HTTP_CHECKS}\
  http-check send-state
  # A held answer may be old when it is read, so a second request has to confirm it.
${checkStep(heldPath("/primary", request), KEEP_ALIVE)}${checkStep("/primary")}\
  # This records which member passed last, and how many were up before that.
  http-check set-var(check.up) nbsrv(${prefix}_primary)
  http-check set-var(${lastPassVariable(prefix)}) srv_name,concat(/,check.up)
  timeout connect ${PRIMARY_HANDSHAKE_MS}ms
  default-server ${WITH_TLS} inter ${PRIMARY_CHECK_MS}ms downinter 250ms fall 1
${apiServers}
# These checks are patient. A member that fails them loses its writers.
backend ${prefix}_leader
${heldCheck("/leader", request)}\
  default-server ${WITH_TLS} inter ${patientMsOf(heartbeatTimeoutMs / 2)}ms fastinter 250ms downinter 250ms fall ${FAILURES_MAX}
${apiServers}
# These checks pass where a failover could undo what PostgreSQL shows, so a working primary is DOWN here.
backend ${prefix}_unconfirmed
${heldCheck("/unconfirmed", request)}\
  default-server ${WITH_TLS} inter ${PATIENT_CHECK_MS_MIN}ms fastinter 100ms downinter 250ms fall 2
${apiServers}
# Writers go to the primary. Once it has been writable, they also do while its commits wait or its host is busy.
frontend ${prefix}_write
  bind ${bindAddress(request, request.writePort)}
  # If two members pass, one result is outdated. Unless one has just taken over, a new session waits for the next check.
  tcp-request inspect-delay ${PRIMARY_CHECK_MS}ms
${lines(members, ({ name }) => `tcp-request content accept if ${hasTakenOver(prefix, name)}`)}\
  tcp-request content accept if { nbsrv(${prefix}_primary) le 1 } || WAIT_END
${routesToPrimary(prefix, members, "")}
# A member's writers are disconnected as soon as another member is the primary. A refused connection is
# not tried again, because it would then reach the former primary as a standby.
${members.map(backend).join("")}`;
}

/**
 * Returns the rules that lead a new session to the primary, if `condition` holds too. They name the checks'
 * backends, because `srv_is_up` is always true of a server that tracks another.
 */
function routesToPrimary(prefix: string, members: readonly BalancedMember[], condition: string): string {
  const isUp = (checks: string, name: string) => `{ srv_is_up(${prefix}_${checks}/${name}) }`;
  const routes = (test: (name: string) => string) =>
    lines(members, ({ name }) => `use_backend ${prefix}_write_${name} if ${condition}${test(name)}`);
  return (
    routes((name) => hasTakenOver(prefix, name)) +
    routes((name) => isUp("primary", name)) +
    routes((name) => `${isUp("leader", name)} !${isUp("unconfirmed", name)}`)
  );
}

/**
 * Returns the condition that a member gave the last 200 for `/primary`, while one member was up. If two are up
 * now, that answer made it two, so the other one is the former primary. A late answer of the former primary
 * finds two members up, and meets the condition for neither.
 */
function hasTakenOver(prefix: string, name: string): string {
  const isUp = (checks: string) => `{ srv_is_up(${prefix}_${checks}/${name}) }`;
  return `{ var(${lastPassVariable(prefix)}) -m str ${name}/1 } ${isUp("primary")} ${isUp("leader")}`;
}

/** The name of a variable cannot contain a hyphen. */
function lastPassVariable(prefix: string): string {
  return `proc.${prefix.replaceAll("-", "__")}_last_pass`;
}

/** Returns the lines of a check that the member may hold while HAProxy counts the server as down. */
function heldCheck(path: string, request: HaproxyRequest): string {
  return `${keptCheck(heldPath(path, request))}  http-check send-state\n`;
}

/** Returns the lines of a check whose connection stays open for as long as it fails. */
function keptCheck(path: string): string {
  return HTTP_CHECKS + checkStep(withParameter(path, "close=on-pass"), KEEP_ALIVE);
}

function heldPath(path: string, request: HaproxyRequest): string {
  return withParameter(path, `hold_ms=${answerMsOf(request) - HOLD_MARGIN_MS}`);
}

function withParameter(path: string, parameter: string): string {
  return `${path}${path.includes("?") ? "&" : "?"}${parameter}`;
}

/**
 * Returns the lines of one request of a check. Without `connect`, HAProxy 3.3 and later would demand that the
 * certificate has the name in the `Host` header.
 */
function checkStep(path: string, options = ""): string {
  return `  http-check connect default
  http-check send meth OPTIONS uri ${path}${options}
  http-check expect status 200
`;
}

/** Returns how long a check waits for the answer, once its handshake is done. */
function answerMsOf({ heartbeatTimeoutMs }: HaproxyRequest): number {
  return patientMsOf(heartbeatTimeoutMs / 3);
}

/** Returns the rules that lead all sessions of one host to the same server, and other hosts to others. */
function balanceByHost({ bind }: HaproxyRequest): string {
  const ownHost = isLocalHost(bind) ? "  tcp-request connection set-src hostname,crc32\n" : "";
  return `  # A request to cancel a query is a new connection, so each application host keeps to one server.
${ownHost}  balance source
  hash-type consistent`;
}

/**
 * A standby that receives nothing cannot tell a partition from the loss of all other hosts. So it is the last
 * choice, after the primary, and keeps its readers only until a standby is current or a primary accepts writes.
 */
function readSections(prefix: string, request: HaproxyRequest): string {
  const { members } = request;
  const intervalMs = patientMsOf(request.heartbeatTimeoutMs / FAILURES_MAX);
  const server = serverWriter(prefix, request);
  const apiServers = lines(members, ({ name, apiAddress }) => server(name, apiAddress));
  const timing = `inter ${intervalMs}ms fastinter 100ms`;
  const betterChoices = (checks: string) =>
    lines(
      members,
      ({ name, postgresAddress }) =>
        `${server(`${name}:${checks}`, withoutName(postgresAddress))} track ${prefix}_${checks}/${name} on-marked-up shutdown-backup-sessions`,
    );
  return `# These checks find the standbys that are current. A member that fails them loses its readers.
backend ${prefix}_standbys
${heldCheck("/replica?stale=refuse", request)}\
  default-server ${WITH_TLS} ${timing} downinter 1s fall ${FAILURES_MAX}
${apiServers}
# These checks also pass on a standby that receives nothing. It gets readers only if no other server can.
backend ${prefix}_survivors
${keptCheck("/replica")}\
  default-server ${WITH_TLS} ${timing} downinter ${intervalMs}ms fall ${FAILURES_MAX}
${apiServers}
listen ${prefix}_read
  bind ${bindAddress(request, request.readPort)}
${balanceByHost(request)}
  acl no_standby nbsrv(${prefix}_standbys) eq 0
${routesToPrimary(prefix, members, "no_standby ")}\
  use_backend ${prefix}_read_stale if no_standby
  option redispatch 1
  default-server on-marked-down shutdown-sessions
${lines(members, ({ name, postgresAddress }) => `${server(name, postgresAddress)} track ${prefix}_standbys/${name}`)}
# Only the backup servers get sessions here. The others end those sessions when there is a better choice.
backend ${prefix}_read_stale
  balance source
  hash-type consistent
  option allbackups
  option redispatch 1
  default-server on-marked-down shutdown-sessions
${lines(members, ({ name, postgresAddress }) => `${server(name, postgresAddress)} backup track ${prefix}_survivors/${name}`)}\
${betterChoices("standbys")}${betterChoices("primary")}
`;
}

/**
 * A pooler holds its clients through a change of the primary, and disconnects them itself if it cannot serve.
 * So HAProxy ends them only if the pooler's host is silent. The last check begins when the heartbeat timeout is
 * over, so that a pause which the cluster tolerates ends no session.
 */
function poolerSections(prefix: string, request: HaproxyRequest): string {
  const poolers = request.members.flatMap(({ poolerAddress, ...member }) =>
    poolerAddress === undefined ? [] : { ...member, poolerAddress },
  );
  if (poolers.length === 0) return "";
  const periodMs = Math.ceil(request.heartbeatTimeoutMs / (FAILURES_MAX - 1));
  const recheckMs = Math.max(HOST_RECHECK_MS_MIN, periodMs - HOST_CHECK_MS);
  const server = serverWriter(prefix, request);
  const apiServers = lines(poolers, ({ name, apiAddress }) => server(name, apiAddress));
  return `# These checks find the poolers that want new clients. Their failure ends no session.
backend ${prefix}_poolers
  option httpchk OPTIONS /pooler
  default-server ${WITH_TLS} inter 1s fastinter 100ms downinter 1s fall 2
${apiServers}
# These checks find dead hosts. They need no handshake, so a busy host passes them.
backend ${prefix}_hosts
  option ssl-hello-chk
  default-server check inter ${HOST_CHECK_MS}ms fastinter ${recheckMs}ms downinter ${HOST_CHECK_MS}ms fall ${FAILURES_MAX}
${apiServers}
listen ${prefix}_pooled
  # If a pooler on this host has the same port, print this file with another --pooler-port.
  bind ${bindAddress(request, request.poolerPort)}
  timeout connect 2s
  option redispatch 1
${balanceByHost(request)}
${routesToPooler(prefix, poolers)}\
  default-server on-marked-down shutdown-sessions
${lines(poolers, ({ name, poolerAddress }) => `${server(name, poolerAddress)} track ${prefix}_hosts/${name}`)}
`;
}

/**
 * Returns the rules that give each application host its own pooler. They remember nothing, so a host leaves its
 * pooler only while that wants no clients and another one does.
 */
function routesToPooler(prefix: string, poolers: readonly { readonly name: string }[]): string {
  const serves = (name: string) => `{ srv_is_up(${prefix}_poolers/${name}) }`;
  return `  acl none_serves nbsrv(${prefix}_poolers) eq 0
${lines(poolers, ({ name }, index) => `acl prefers_${name} src,crc32(1),mod(${poolers.length}) -m int eq ${index}`)}\
${lines(poolers, ({ name }) => `use-server ${name} if prefers_${name} ${serves(name)} || prefers_${name} none_serves`)}\
${lines(poolers, ({ name }) => `use-server ${name} if ${serves(name)}`)}`;
}

function patientMsOf(wantedMs: number): number {
  return Math.max(PATIENT_CHECK_MS_MIN, Math.ceil(wantedMs));
}

function lines<T>(items: readonly T[], render: (item: T, index: number) => string): string {
  return items.map((item, index) => `  ${render(item, index)}\n`).join("");
}

function bindAddress({ bind }: HaproxyRequest, port: number): string {
  return bind.includes(":") ? `[${bind}]:${port}` : `${bind}:${port}`;
}

function serverWriter(prefix: string, { knownNames }: HaproxyRequest) {
  return (name: string, address: string) => serverLine(prefix, knownNames, name, address);
}
