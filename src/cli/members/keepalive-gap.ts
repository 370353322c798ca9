/** Judges for `guacamole doctor` how the running servers probe their clients. */
import type { ParametersDocument } from "../../api/parameters/parameter-documents.ts";
import { clientKeepalives } from "../../cluster/parameters/client-keepalives.ts";
import { normalizeValue } from "../../cluster/parameters/parameter-value.ts";

type Parameters = readonly Pick<ParametersDocument["parameters"][number], "name" | "members">[];

const SECONDS = { type: "integer", unit: "s", min: "0", max: "2147483647", choices: null } as const;

/**
 * Returns a finding if nobody has chosen when a server begins to probe, or if its probes end within the
 * heartbeat timeout. Returns null otherwise.
 */
export function keepaliveGap(parameters: Parameters, heartbeatTimeoutMs: number) {
  const serversOf = (name: string) => parameters.find((each) => each.name === name)?.members ?? [];
  const numberOf = (name: string, member: string) => {
    const shown = serversOf(name).find((each) => each.member === member)?.effective ?? "0";
    const value = normalizeValue(shown, SECONDS);
    return value.ok ? Number(value.value) : 0;
  };
  const endsTooEarly = ({ member }: { readonly member: string }) => {
    const [interval, count] = [
      numberOf("tcp_keepalives_interval", member),
      numberOf("tcp_keepalives_count", member),
    ];
    // The value 0 stands for the system's setting, which is not known here.
    return interval > 0 && count > 0 && (count - 1) * interval * 1_000 < heartbeatTimeoutMs;
  };
  const gap = (servers: Parameters[number]["members"], problem: string) => {
    if (servers.length === 0) return null;
    const settings = Object.entries(clientKeepalives(heartbeatTimeoutMs)).map((pair) => pair.join("="));
    return {
      code: "keepalives",
      text: `PostgreSQL on ${servers.map(({ member }) => member).join(", ")} ${problem}.`,
      command: `guacamole config set ${settings.join(" ")}`,
      note: "That needs no restart.",
    };
  };
  const servers = serversOf("tcp_keepalives_idle");
  return (
    gap(
      servers.filter(({ source }) => source === "default"),
      "leaves TCP keepalives to the system, so the session of a lost client usually keeps its locks for two hours",
    ) ??
    gap(
      servers.filter(endsTooEarly),
      "gives up on a silent client within the heartbeat timeout, so a pause that causes no failover can end sessions",
    )
  );
}
