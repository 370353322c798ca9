/**
 * Reads the health checks out of a file of `guacamole haproxy`. It refuses what it does not understand, so that the imitation never drifts from the file.
 * It reads the file as HAProxy before 3.2 does, which opens a connection for each request.
 */

export interface PrintedCheck {
  readonly backend: string;
  readonly server: string;
  readonly hostname: string;
  readonly port: number;
  /** `hello` is `ssl-hello-chk`, and `connect` is a check that sends nothing. */
  readonly kind: "https" | "hello" | "connect";
  /** The request lines with their headers, each for a connection of its own. The check ends at the first one that fails. */
  readonly requests: readonly string[];
  readonly sendsState: boolean;
  readonly mayResume: boolean;
  readonly interMs: number;
  readonly fastinterMs: number;
  readonly downinterMs: number;
  readonly rise: number;
  readonly fall: number;
  readonly connectMs: number;
  readonly answerMs: number;
}

type Words = readonly string[];

interface Section {
  readonly kind: string;
  readonly name: string;
  readonly lines: Words[];
}

/** These directives change neither what a check sends nor when. A member passes a check only with the status 200. */
const UNRELATED =
  /^(user|group|max-spread-checks|fd-hard-limit|chroot|nbthread|maxconn|mode (tcp|http)|http-reuse always|option (tcpka|abortonclose)|(srv|cli)tcpka-\w+|timeout (client|server|server-fin)|option httpchk$|http-check (connect default|expect status 200|set-var\S+))( |$)/;
/** These only route sessions. */
const ROUTING = /^(bind|acl|use-server|use_backend|retries|balance|hash-type|tcp-request|option redispatch) /;
const REQUEST =
  /^(?:option httpchk|http-check send meth) (\S+) (?:uri )?(\S+)(?: ver (\S+))?((?: hdr \S+ \S+)*)$/;
const SERVER_FLAGS = ["check", "check-ssl", "ssl", "no-ssl-reuse", "backup"];
const SERVER_SETTINGS = [
  ...["inter", "fastinter", "downinter", "rise", "fall"],
  ...["verify", "ca-file", "port", "track", "on-marked-down", "on-marked-up"],
];
const UNITS_MS: Readonly<Record<string, number>> = { "": 1, ms: 1, s: 1_000, m: 60_000 };

/** @throws if a directive that could change a check is unknown, or if the file has no check. */
export function printedChecks(file: string): readonly PrintedCheck[] {
  const sections = sectionsOf(file);
  const shared = sections.filter(({ kind }) => ["global", "defaults"].includes(kind));
  const checks = sections
    .filter((each) => !shared.includes(each))
    .flatMap(({ name, lines }) => {
      const all = [...shared.flatMap((each) => each.lines), ...lines];
      return all.some(([first, ...rest]) => /server$/.test(first ?? "") && rest.includes("check"))
        ? checksOf(name, all)
        : [];
    });
  if (checks.length === 0) throw new Error("the printed file has no check");
  return checks;
}

function sectionsOf(file: string): readonly Section[] {
  const sections: Section[] = [];
  for (const line of file.replace(/^\.if (0|version_atleast\(3\.2\))$.*?^\.endif$/gms, "").split("\n")) {
    if (/^\s*(#|\.if |\.endif|$)/.test(line)) continue;
    const words = line.trim().split(/\s+/);
    if (line.startsWith(" ")) sections.at(-1)?.lines.push(words);
    else sections.push({ kind: words[0] ?? "", name: words[1] ?? "", lines: [] });
  }
  return sections;
}

function checksOf(backend: string, lines: readonly Words[]): readonly PrintedCheck[] {
  const checks: PrintedCheck[] = [];
  const defaults: string[] = [];
  const timeouts = new Map<string, number>();
  const servers: Words[] = [];
  let [kind, requests, sendsState]: [PrintedCheck["kind"], string[], boolean] = ["connect", [], false];
  for (const words of lines) {
    const line = words.join(" ");
    const [, method, path, version = "HTTP/1.0", headers = ""] = REQUEST.exec(line) ?? [];
    const request = `${method} ${path} ${version}${headers.replaceAll(/ hdr (\S+)/g, "\r\n$1:")}\r\n`;
    const [, timeout, time] = /^timeout (connect|check) (\S+)$/.exec(line) ?? [];
    if (path !== undefined) [kind, requests] = ["https", [...requests, request]];
    else if (line === "option ssl-hello-chk") kind = "hello";
    else if (line === "http-check send-state") sendsState = true;
    else if (timeout !== undefined) timeouts.set(timeout, millisecondsOf(time));
    else if (words[0] === "default-server") defaults.push(...words.slice(1));
    else if (words[0] === "server") servers.push(words.toSpliced(3, 0, ...defaults));
    else if (!UNRELATED.test(line) && !ROUTING.test(line)) throw unknown(line);
  }
  const [connectMs, answerMs] = [timeouts.get("connect"), timeouts.get("check")];
  if (connectMs === undefined || answerMs === undefined) throw unknown(`${backend} without its timeouts`);
  for (const [, server = "", address = "", ...words] of servers) {
    const settings = settingsOf(words);
    if (!settings.has("check")) continue;
    const [, hostname, port] = /^([\d.]+):(\d+)$/.exec(address) ?? [];
    if (hostname === undefined) throw unknown(address);
    if ((settings.has("ssl") || settings.has("check-ssl")) !== (kind === "https"))
      throw unknown(`${backend}'s use of TLS`);
    const interMs = millisecondsOf(settings.get("inter") ?? "2s");
    const intervalOf = (name: string) => millisecondsOf(settings.get(name) ?? String(interMs));
    checks.push({
      ...{
        backend,
        server,
        hostname,
        port: Number(settings.get("port") ?? port),
        kind,
        requests,
        sendsState,
      },
      mayResume: !settings.has("no-ssl-reuse"),
      ...{ interMs, fastinterMs: intervalOf("fastinter"), downinterMs: intervalOf("downinter") },
      ...{ rise: Number(settings.get("rise") ?? 2), fall: Number(settings.get("fall") ?? 3) },
      // HAProxy allows a connection and its handshake no more than the check's interval.
      ...{ connectMs: Math.min(interMs, connectMs), answerMs },
    });
  }
  return checks;
}

/** A later setting replaces an earlier one. */
function settingsOf(words: Words): ReadonlyMap<string, string> {
  const settings = new Map<string, string>();
  const rest = [...words];
  for (let word = rest.shift(); word !== undefined; word = rest.shift()) {
    if (SERVER_FLAGS.includes(word)) settings.set(word, "");
    else if (SERVER_SETTINGS.includes(word)) settings.set(word, rest.shift() ?? "");
    else throw unknown(word);
  }
  return settings;
}

function millisecondsOf(time = ""): number {
  const [, digits, unit = ""] = /^(\d+)([a-z]*)$/.exec(time) ?? [];
  const ms = Number(digits) * (UNITS_MS[unit] ?? Number.NaN);
  if (Number.isNaN(ms)) throw unknown(time);
  return ms;
}

function unknown(what: string): Error {
  return new Error(`the light client does not understand '${what}' in the printed file`);
}
