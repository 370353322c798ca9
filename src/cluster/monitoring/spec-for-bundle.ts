/**
 * Masks the spec for a support bundle. A string is shown only in a field that is known to be harmless, so a
 * new field is hidden until it is listed in this file.
 */
import { MASK } from "../spec/secrets.ts";
import type { ClusterSpec } from "../spec/spec.ts";

/**
 * The harmless parts of an object, by field name. `*` stands for any name. A list has the shape of its items.
 */
interface HarmlessFields {
  readonly [field: string]: MaskingShape;
}
/**
 * How a field is shown. `text` is a harmless string, such as a name, a time or one of a few words.
 * `parameters` is a map from parameter names to values, which `parameterForBundle` judges one by one.
 */
type MaskingShape = "text" | "parameters" | HarmlessFields;

const textFields = (...fields: readonly string[]): HarmlessFields =>
  Object.fromEntries(fields.map((field) => [field, "text"]));
const mapOfShape = (each: MaskingShape): HarmlessFields => ({ "*": each });

const GRANTS = mapOfShape("text");
const DEFAULT_GRANTS = mapOfShape(mapOfShape(GRANTS));
const GRANTS_BY_OBJECT = mapOfShape(GRANTS);

const ROLE_SHAPE: HarmlessFields = {
  validUntil: "text",
  memberOf: mapOfShape("text"),
  settings: "parameters",
  databaseSettings: mapOfShape("parameters"),
  logins: { newest: "text", previous: textFields("login", "until") },
};

const DATABASE_SHAPE: HarmlessFields = {
  ...textFields("owner", "template", "encoding", "locale"),
  settings: "parameters",
  extensions: mapOfShape(textFields("schema", "version")),
  schemas: mapOfShape({
    owner: "text",
    privileges: GRANTS,
    tables: GRANTS_BY_OBJECT,
    sequences: GRANTS_BY_OBJECT,
    functions: GRANTS_BY_OBJECT,
    types: GRANTS_BY_OBJECT,
    columns: GRANTS_BY_OBJECT,
    defaultPrivileges: DEFAULT_GRANTS,
  }),
  privileges: GRANTS,
  defaultPrivileges: DEFAULT_GRANTS,
  publications: mapOfShape({
    ...textFields("schemas", "operations"),
    tables: mapOfShape(mapOfShape(textFields("columns"))),
  }),
  subscriptions: mapOfShape({
    source: textFields("hosts", "database", "user", "tls", "caFile"),
    publications: "text",
  }),
  logicalSlots: mapOfShape(textFields("plugin")),
};

const SPEC_SHAPE: HarmlessFields = {
  durability: textFields("mode", "onQuorumLoss", "staleReads"),
  failover: textFields("onCrash"),
  placement: textFields("preferredZone"),
  postgres: {
    parameters: {
      cluster: "parameters",
      primary: "parameters",
      standby: "parameters",
      members: mapOfShape("parameters"),
    },
    drift: "text",
  },
  replication: { slots: "text", upstreams: mapOfShape("text") },
  backups: {
    ...textFields("timeZone", "cloneFrom", "publicKeys"),
    schedule: textFields("full", "differential", "incremental"),
    rehearsal: { schedule: "text", checks: textFields("database") },
  },
  maintenance: textFields("schedule", "timeZone"),
  pooler: { ...textFields("mode", "readFallback"), roles: mapOfShape(textFields("mode")) },
  access: {
    hba: {
      ...textFields("name", "type", "databases", "users", "address", "method", "roles", "members"),
      options: textFields("map", "clientcert", "clientname"),
    },
    identMaps: textFields("name", "map", "systemUser", "databaseUser"),
  },
  declared: { drift: "text", roles: mapOfShape(ROLE_SHAPE), databases: mapOfShape(DATABASE_SHAPE) },
  identity: {
    providers: {
      ...textFields("name", "issuer", "algorithms", "nameClaim"),
      scopes: textFields("claim", "scope"),
    },
    clientCertificates: { scopes: textFields("attribute", "scope") },
  },
};

/** Matches a number with an optional unit, or a boolean. */
export const PLAIN_VALUE = /^(?:-?\d{1,10}(?:\.\d+)? ?[a-z]{0,3}|on|off|true|false)$/i;

/** PostgreSQL's parameters whose values are words, names or paths. */
const HARMLESS_PARAMETER = new RegExp(
  `^(?:${[
    "wal_(?:level|compression|sync_method)|archive_(?:mode|library)|synchronous_(?:commit|standby_names)",
    "synchronized_standby_slots|primary_slot_name|recovery_(?:prefetch|init_sync_method|target(?:_[a-z]+)?)",
    "(?:shared|session|local)_preload_libraries|dynamic_library_path|jit_provider",
    "cluster_name|listen_addresses|server_version|data_directory|unix_socket_(?:directories|group)",
    "(?:config|hba|ident|external_pid)_file|ssl_(?:(?:ca|cert|key|crl)_file|crl_dir|ciphers|library|m(?:in|ax)_protocol_version)",
    "log_(?:destination|directory|filename|line_prefix|timezone|statement|connections|error_verbosity|min_(?:messages|error_statement))",
    "syslog_(?:facility|ident)|client_min_messages|track_functions|compute_query_id",
    "lc_[a-z]+|(?:client|server)_encoding|datestyle|intervalstyle|timezone|search_path|temp_tablespaces",
    "default_(?:tablespace|table_access_method|text_search_config|toast_compression|transaction_isolation)",
    "huge_pages|(?:dynamic_)?shared_memory_type|io_method|password_encryption|plan_cache_mode|session_replication_role",
  ].join("|")})$`,
  "i",
);

/**
 * Returns a parameter's value if it is harmless, and otherwise the mask. In a parameter of an extension or an
 * application, even a number may be a secret.
 */
export function parameterForBundle(name: string, value: string): string {
  const isPlain = !name.includes(".") && PLAIN_VALUE.test(value);
  return value === "" || isPlain || HARMLESS_PARAMETER.test(name) ? value : MASK;
}

/**
 * Returns the spec with its strings masked unless they are known to be harmless. All keys, numbers and
 * booleans are kept.
 */
export function specForBundle(spec: ClusterSpec): unknown {
  return maskByShape(spec, SPEC_SHAPE);
}

function maskByShape(value: unknown, shape: MaskingShape | undefined): unknown {
  if (typeof value === "string") return shape === "text" ? value : MASK;
  if (Array.isArray(value)) return value.map((each) => maskByShape(each, shape));
  if (typeof value !== "object" || value === null) return value;
  const maskField = (key: string, each: unknown): unknown => {
    if (shape === "parameters" && typeof each === "string") return parameterForBundle(key, each);
    return maskByShape(
      each,
      typeof shape === "object" ? shape[Object.hasOwn(shape, key) ? key : "*"] : undefined,
    );
  };
  return Object.fromEntries(Object.entries(value).map(([key, each]) => [key, maskField(key, each)]));
}
