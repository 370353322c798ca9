/**
 * A sample of each resource of the API, for `test/e2e/server/api-laws.test.ts`. That test takes the methods of a sample from the
 * OpenAPI document, and fails for a route that has neither a sample nor an entry in `WITHOUT_SAMPLE`.
 */
import { scramVerifier } from "../../src/base/scram.ts";

// biome-ignore lint/suspicious/noExplicitAny: The samples walk through the answers of every route, as a program without types does.
export type Json = any;

export interface Sample {
  /** The resource's path as the document has it. */
  readonly path: string;
  readonly params?: Readonly<Record<string, string>>;
  /** Another resource that must exist first, as the path and the body of a PUT. */
  readonly needs?: readonly [path: string, body: object];
  /** What must be in force before a DELETE is accepted, as the path and the body of a PATCH. */
  readonly beforeDelete?: readonly [path: string, body: object];
  /** The POST that creates the item, and the parameters of its path if the server chooses them. */
  readonly post?: { readonly path: string; readonly body: object; paramsOf?(answer: Json): Sample["params"] };
  /** Two bodies for PUT and PATCH, each of which undoes the other. A resource that has nothing to change has one. */
  readonly bodies?: readonly [object] | readonly [object, object];
  /** Picks the writable part of what GET answers. The test then leaves out each field that the request's schema lacks. */
  writableOf?(read: Json): unknown;
  /** Where the item is listed, if the spec does not show it. */
  readonly listedAt?: string;
  /** Why the same request changes something when it is repeated. */
  readonly whyRepeatChanges?: string;
  /** Present if a DELETE removes something from PostgreSQL later, which a client can hold up. */
  readonly drop?: Drop;
}

export interface Drop {
  /** The query with which DELETE drops. Without it the item is only forgotten. */
  readonly query?: string;
  readonly database: string;
  /** What keeps the drop pending: a session after its statement, or a program that reads from a slot. */
  readonly heldBy: string | { readonly program: readonly string[]; readonly slot: string };
  /** A query for a number that identifies the object, which has no row once it is dropped. */
  readonly identity: string;
  /** A body that is meant for a new object of that name. */
  readonly ofNewcomer?: object;
}

/** What the samples rely on. It is made with SQL, so no sample can stop managing it. */
export const FIXTURE_SQL: readonly (readonly [database: string, statement: string])[] = [
  [
    "postgres",
    "CREATE ROLE first; CREATE ROLE second; CREATE ROLE reader LOGIN REPLICATION PASSWORD 'to read'",
  ],
  ["postgres", "CREATE DATABASE shop"],
  ["postgres", "CREATE DATABASE mirror"],
  ["shop", "CREATE TABLE orders (id int PRIMARY KEY); CREATE PUBLICATION offered FOR TABLE orders"],
  ["mirror", "CREATE TABLE orders (id int PRIMARY KEY)"],
];

export const PASSWORD = "only for this test";

export interface Surroundings {
  /** Ends each name, so that no law meets the items of another. */
  readonly tag: string;
  /** The present spec. */
  readonly spec: object;
  readonly standby: string;
  /** The primary's `host:port`. */
  readonly publisher: string;
  /** The URL of a member's API. It stands for an identity provider, so that no key is fetched from elsewhere. */
  readonly issuer: string;
  readonly caPem: string;
  readonly csrPem: string;
}

const wishOf = ({ wish }: Json) => wish;
const wishesOf = (key: string) => (read: Json) => ({
  ...read,
  [key]: Object.fromEntries(read[key].map(({ name, wish }: Json) => [name, wish])),
});
/** Returns the two bodies of a sample that differ in one value. */
const either = <T>(one: T, other: T, bodyOf: (value: T) => object) => [bodyOf(one), bodyOf(other)] as const;

/** A resource comes before those that are a part of it, because its PUT removes them. */
export async function samplesIn(around: Surroundings): Promise<readonly Sample[]> {
  return [
    ...settingsIn(around),
    ...(await accessIn(around)),
    ...replicationIn(around),
    ...apiAccessIn(around),
  ];
}

function settingsIn({ tag, spec, standby }: Surroundings): readonly Sample[] {
  const publicKey = `gcm_backup_public.${new Bun.CryptoHasher("sha256").update(tag).digest("hex")}`;
  return [
    {
      path: "/v1/spec",
      bodies: either(5, 7, (votersMax) => ({ ...spec, consensus: { votersMax } })),
      writableOf: (read) => read.spec,
    },
    {
      path: "/v1/parameters",
      bodies: either("8MB", "9MB", (size) => ({
        cluster: { work_mem: size, log_checkpoints: false, "app.secret": tag },
        members: { [standby]: { temp_buffers: 2000 } },
        declare: true,
      })),
      writableOf: ({ desired, drift }) => ({ ...desired, drift }),
    },
    {
      path: "/v1/topology",
      bodies: either(4, 5, (crashLoopCount) => ({ failover: { crashLoopCount }, memberSlots: true })),
    },
    {
      path: "/v1/members/{name}",
      params: { name: standby },
      bodies: either("east", "west", (zone) => ({ zone, custom: { rack: tag } })),
      writableOf: ({ tags, voting }) => ({ ...tags, voting }),
    },
    {
      path: "/v1/pooler",
      bodies: either(30, 40, (poolSize) => ({ poolSize, roles: { first: { mode: "session" } } })),
      writableOf: ({ settings }) => settings,
    },
    {
      path: "/v1/maintenance-window",
      bodies: either("1h", "90m", (duration) => ({ schedule: "0 3 * * 0", duration, restartPending: false })),
      writableOf: ({ window }) => window,
    },
    { path: "/v1/pause", post: { path: "/v1/pause", body: { reason: tag } }, listedAt: "/v1/pause" },
    {
      path: "/v1/backups/keys/{id}",
      post: {
        path: "/v1/backups/keys",
        body: { publicKey },
        paramsOf: (keys) => ({ id: keys.find((each: Json) => each.publicKey === publicKey).id }),
      },
    },
  ];
}

async function accessIn({ tag, csrPem }: Surroundings): Promise<readonly Sample[]> {
  const [role, database] = [`app_${tag}`, `sales_${tag}`];
  const rule = { type: "host", databases: ["all"], users: ["all"], address: "all", method: "scram-sha-256" };
  const verifierOf = (password: string) =>
    scramVerifier(password, crypto.getRandomValues(new Uint8Array(16)));
  const certified = (name: string) => ({
    params: { name },
    needs: [`/v1/access/roles/${name}`, { login: true }] as const,
    listedAt: "/v1/access/role-certificates",
    whyRepeatChanges: "Each request issues another certificate.",
  });
  const issue = { path: "/v1/access/roles/{name}/certificate", body: { csrPem } };
  return [
    {
      path: "/v1/access/roles",
      bodies: either(5, 6, (connectionLimit) => ({
        roles: { [`listed_${tag}`]: { connectionLimit, password: null } },
      })),
      writableOf: wishesOf("roles"),
    },
    {
      path: "/v1/access/roles/{name}",
      params: { name: role },
      bodies: either(5, 6, (connectionLimit) => ({
        login: true,
        password: PASSWORD,
        connectionLimit,
        validUntil: "2999-01-01T01:00:00+01:00",
        memberOf: { first: "member" },
        settings: { jit: false, "app.secret": tag },
      })),
      writableOf: wishOf,
      drop: {
        query: "drop=true",
        database: "shop",
        heldBy: `CREATE TABLE of_${role} (); ALTER TABLE of_${role} OWNER TO ${role}; COMMIT; BEGIN`,
        identity: `SELECT oid FROM pg_roles WHERE rolname = '${role}'`,
        ofNewcomer: { login: true, password: "that of the next tenant" },
      },
    },
    {
      path: "/v1/access/roles/{name}/password",
      params: { name: `keyed_${tag}` },
      bodies: either(await verifierOf("one"), await verifierOf("other"), (verifier) => ({
        verifier,
        withPresentSalt: verifier,
      })),
      // The answer has only the salt.
      writableOf: () => null,
    },
    {
      path: "/v1/access/roles/{name}/rotation",
      params: { name: `rotated_${tag}` },
      needs: [`/v1/access/roles/rotated_${tag}`, { login: true, password: PASSWORD }],
      beforeDelete: [`/v1/access/roles/rotated_${tag}`, { login: false }],
      post: { path: "/v1/access/roles/{name}/rotation", body: { password: "the next one" } },
      bodies: either(3_000, 4_000, (overlapSeconds) => ({ overlapSeconds })),
      whyRepeatChanges: "An overlap is counted from the time of the request.",
    },
    { ...certified(`all_certified_${tag}`), path: issue.path, post: issue },
    {
      ...certified(`certified_${tag}`),
      path: `${issue.path}/{serial}`,
      post: { ...issue, paramsOf: ({ serial }) => ({ serial }) },
    },
    {
      path: "/v1/access/databases",
      bodies: either(50, 60, (connectionLimit) => ({ databases: { shop: { connectionLimit } } })),
      writableOf: wishesOf("databases"),
    },
    {
      path: "/v1/access/databases/{name}",
      params: { name: database },
      bodies: either(5, 6, (connectionLimit) => ({
        owner: "first",
        connectionLimit,
        settings: { jit: false, "app.secret": tag },
        privileges: { second: ["connect"] },
      })),
      writableOf: wishOf,
      drop: {
        query: "drop=true",
        database,
        heldBy: "SET LOCAL jit = off",
        identity: `SELECT oid FROM pg_database WHERE datname = '${database}'`,
        ofNewcomer: { owner: "second" },
      },
    },
    {
      path: "/v1/access/hba",
      bodies: either("one", "other", (comment) => ({ rules: [{ ...rule, comment }], identMaps: [] })),
      // `text` is another form of `rules`, and a request has only one of them.
      writableOf: ({ rules, identMaps }) => ({ rules, identMaps }),
    },
    {
      path: "/v1/access/hba/rules/{rule}",
      params: { rule: `rule-${tag}` },
      post: {
        path: "/v1/access/hba/rules",
        body: {
          ...rule,
          name: `rule-${tag}`,
          users: ["nobody"],
          method: "ldap",
          options: { ldapserver: "127.0.0.1", ldapbasedn: "dc=a", ldapbinddn: "cn=a", ldapbindpasswd: tag },
        },
      },
      bodies: either("one", "other", (comment) => ({ comment })),
      writableOf: (read) => read.rule,
    },
    {
      path: "/v1/access/hba/ident-maps/{entry}",
      params: { entry: `entry-${tag}` },
      post: {
        path: "/v1/access/hba/ident-maps",
        body: { name: `entry-${tag}`, map: "staff", systemUser: tag, databaseUser: "reader" },
      },
      bodies: either("first", "second", (databaseUser) => ({ databaseUser })),
      writableOf: ({ identMap }) => identMap,
    },
    {
      path: "/v1/access/break-glass/policy",
      bodies: either(600, 900, (defaultSeconds) => ({ defaultSeconds })),
    },
    {
      path: "/v1/access/break-glass/{id}",
      post: {
        path: "/v1/access/break-glass",
        body: { reason: `a test of the laws, ${tag}`, address: "127.0.0.1" },
        paramsOf: ({ id }) => ({ id }),
      },
      listedAt: "/v1/access/break-glass",
      whyRepeatChanges: "Each request gets a superuser of its own.",
    },
  ];
}

function replicationIn({ tag, publisher }: Surroundings): readonly Sample[] {
  const name = `orders_${tag}`;
  const subscription = { source: { database: "shop" }, publications: ["offered"], copiesData: false };
  return [
    {
      path: "/v1/replication/slots/{name}",
      params: { name: `physical_${tag}` },
      bodies: [{}],
      drop: slotDrop(`physical_${tag}`, "pg_receivewal", "--directory=.", "--no-sync"),
    },
    {
      path: "/v1/replication/publications/{database}/{name}",
      params: { database: "shop", name },
      bodies: either("id > 1", "id > 2", (where) => ({ tables: { public: { orders: { where } } } })),
      writableOf: wishOf,
      drop: {
        database: "shop",
        heldBy: `COMMENT ON PUBLICATION ${name} IS 'held'`,
        identity: `SELECT oid FROM pg_publication WHERE pubname = '${name}'`,
      },
    },
    {
      path: "/v1/replication/subscriptions/{database}/{name}",
      params: { database: "mirror", name },
      bodies: either(false, true, (isEnabled) => ({ ...subscription, isEnabled })),
      writableOf: wishOf,
      drop: {
        database: "mirror",
        heldBy: `COMMENT ON SUBSCRIPTION ${name} IS 'held'`,
        identity: `SELECT oid FROM pg_subscription WHERE subname = '${name}'`,
      },
    },
    {
      // Only a subscription with hosts has a password. Its database lacks the table, so it stays a declaration.
      path: "/v1/replication/subscriptions/{database}/{name}",
      params: { database: "postgres", name: `remote_${tag}` },
      bodies: [
        {
          ...subscription,
          source: { hosts: [publisher], database: "shop", user: "reader" },
          password: "to read",
        },
      ],
      writableOf: wishOf,
    },
    {
      path: "/v1/replication/consumers/{database}/{name}",
      params: { database: "shop", name: `logical_${tag}` },
      bodies: [{ plugin: "test_decoding" }],
      writableOf: (read) => ("wish" in read ? read.wish : read),
      drop: slotDrop(`logical_${tag}`, "pg_recvlogical", "--dbname=shop", "--start", "--file=-"),
    },
  ];
}

function slotDrop(slot: string, ...program: readonly string[]): Drop {
  const identity = `SELECT 1 FROM pg_replication_slots WHERE slot_name = '${slot}'`;
  return { database: "postgres", heldBy: { program, slot }, identity };
}

function apiAccessIn({ tag, issuer, caPem }: Surroundings): readonly Sample[] {
  return [
    {
      path: "/v1/tokens/{id}",
      post: { path: "/v1/tokens", body: { name: tag, scope: "viewer" }, paramsOf: ({ id }) => ({ id }) },
      listedAt: "/v1/tokens",
      whyRepeatChanges: "Each request makes another token.",
    },
    {
      path: "/v1/access/identity-providers",
      bodies: either("one", "other", (audience) => ({
        providers: [{ name: "corp", issuer, caCertificate: caPem, audiences: [audience], scopes: [] }],
      })),
    },
    {
      path: "/v1/access/client-certificates",
      bodies: either("one", "other", (value) => ({
        authorities: caPem,
        scopes: [{ attribute: "ou", value, scope: "viewer" }],
      })),
      writableOf: ({ wanted }) => wanted,
    },
  ];
}

/**
 * The routes that have no sample, by the reason. None of them stores what a client can read and write again, so the first three laws
 * cannot apply. The test still checks that they ignore no condition.
 */
export const WITHOUT_SAMPLE: Readonly<Record<string, readonly string[]>> = {
  "It begins or ends work on the servers, and is followed as an operation.": [
    "POST /v1/backups",
    "POST /v1/backups/expiry",
    "POST /v1/restore",
    "DELETE /v1/restore/{member}",
    "POST /v1/restore/searches",
    "POST /v1/restore/copies",
    "DELETE /v1/restore/copies/{member}",
    "POST /v1/switchover",
    "DELETE /v1/switchover",
    "DELETE /v1/members/{name}",
    "POST /v1/certificates/authority",
  ],
  "It is a step by which a host becomes a member, once.": [
    "POST /v1/form",
    "POST /v1/join",
    "POST /v1/members",
    "POST /v1/members/join",
    "POST /v1/recover",
  ],
  "It is a step between two clusters, and no route reads it back.": [
    "POST /v1/site/link",
    "DELETE /v1/site/link",
    "POST /v1/site/source",
    "PATCH /v1/site/source",
    "POST /v1/site/handover",
    "POST /v1/site/promotion",
  ],
  "It signs a browser in or out.": [
    "POST /v1/console/links",
    "POST /v1/console/links/redeem",
    "POST /v1/console/sessions",
    "DELETE /v1/console/sessions",
    "DELETE /v1/console/session",
  ],
};
