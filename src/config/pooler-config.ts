/** Reads `[pooler]` of the host's configuration file. */
import type { PoolerHost } from "../cluster/pooler/pooler.ts";
import { POOL_MODES, type PoolMode } from "../cluster/pooler/pooler-spec.ts";
import type { Keys } from "./config-keys.ts";
import { formatHostPort, type HostPort, parseHostPort } from "./host-port.ts";

const DEFAULT_PORT = 6432;
const KEYS = ["pooler.listen", "pooler.advertise", "pooler.program", "pooler.first-mode"];

/**
 * Builds this host's pooler settings, or returns null if it runs no pooler. An empty `[pooler]` section is
 * enough: the pooler then uses PostgreSQL's addresses with another port.
 *
 * @param postgres is null on a witness.
 */
export function buildPooler(
  keys: Keys,
  postgres: { readonly listen: HostPort; readonly advertise: string } | null,
): PoolerHost | null {
  const isNamed = KEYS.some((key) => keys.text(key) !== null);
  if (!keys.flag("pooler.enabled", isNamed)) return null;
  if (postgres === null) {
    keys.fail("pooler.enabled", "is not for a witness, which has no supervisor: remove [pooler]");
    return null;
  }
  const named = keys.hostPort("pooler.listen", `0.0.0.0:${DEFAULT_PORT}`);
  const listen = named ?? { host: postgres.listen.host, port: DEFAULT_PORT };
  const isEverywhere = named === null || ["0.0.0.0", "::"].includes(named.host);
  const host = isEverywhere ? (parseHostPort(postgres.advertise)?.host ?? "") : named.host;
  const advertise = keys.hostPort("pooler.advertise", `10.0.0.1:${DEFAULT_PORT}`) ?? { ...listen, host };
  const program = keys.text("pooler.program") === null ? null : keys.path("pooler.program", "");
  return { program, listen, advertise: formatHostPort(advertise) };
}

/**
 * Returns the pool mode that the cluster gets if this host's pooler is its first. Returns null if the file
 * chooses no mode.
 */
export function buildFirstMode(keys: Keys): PoolMode | null {
  const named = keys.text("pooler.first-mode");
  const mode = POOL_MODES.find((each) => each === named) ?? null;
  if (named !== null && mode === null) keys.fail("pooler.first-mode", "must be session or transaction");
  return mode;
}
