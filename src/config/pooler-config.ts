/** Reads `[pooler]` of the host's configuration file. */
import type { PoolerHost } from "../cluster/pooler/pooler.ts";
import { POOL_MODES, type PoolMode } from "../cluster/pooler/pooler-spec.ts";
import type { ConfigKeyReader } from "./config-keys.ts";
import { formatHostPort, type HostPort, parseHostPort } from "./host-port.ts";

const DEFAULT_PORT = 6432;
const POOLER_KEYS = ["pooler.listen", "pooler.advertise", "pooler.program", "pooler.first-mode"];

/**
 * Builds this host's pooler settings, or returns null if it runs no pooler. An empty `[pooler]` section is
 * enough: the pooler then uses PostgreSQL's addresses with another port.
 *
 * @param postgres is null on a witness.
 */
export function buildPooler(
  keys: ConfigKeyReader,
  postgres: { readonly listen: HostPort; readonly advertise: string } | null,
): PoolerHost | null {
  const hasPoolerKey = POOLER_KEYS.some((key) => keys.text(key) !== null);
  if (!keys.flag("pooler.enabled", hasPoolerKey)) return null;
  if (postgres === null) {
    keys.fail("pooler.enabled", "is not for a witness, which has no supervisor: remove [pooler]");
    return null;
  }
  const configuredListen = keys.hostPort("pooler.listen", `0.0.0.0:${DEFAULT_PORT}`);
  const listen = configuredListen ?? { host: postgres.listen.host, port: DEFAULT_PORT };
  const usesPostgresHost = configuredListen === null || ["0.0.0.0", "::"].includes(configuredListen.host);
  const host = usesPostgresHost ? (parseHostPort(postgres.advertise)?.host ?? "") : configuredListen.host;
  const advertise = keys.hostPort("pooler.advertise", `10.0.0.1:${DEFAULT_PORT}`) ?? { ...listen, host };
  const program = keys.text("pooler.program") === null ? null : keys.path("pooler.program", "");
  return { program, listen, advertise: formatHostPort(advertise) };
}

/**
 * Returns the pool mode of a cluster that this host forms. Returns null if the file chooses no mode.
 */
export function buildFirstPoolMode(keys: ConfigKeyReader): PoolMode | null {
  const modeText = keys.text("pooler.first-mode");
  const mode = POOL_MODES.find((each) => each === modeText) ?? null;
  if (modeText !== null && mode === null) keys.fail("pooler.first-mode", "must be session or transaction");
  return mode;
}
