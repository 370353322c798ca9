/** The introduction of the OpenAPI document, in Markdown. It has the conventions that hold for all routes. */
export const INTRODUCTION = `Manages a highly available PostgreSQL cluster. Every member answers, and forwards changes to the Raft leader.

**Requests from this page change this cluster.** To send one: **Authorize** with a token, open an operation, **Try it out**, **Execute**.

### What holds for every resource

1. Writing back what you have read changes nothing. For a role or a database, send its \`wish\`.
2. A write that changes nothing makes no new version of the spec, so a program can send its whole desired state in every round.
3. A pending drop is not cancelled by accident. A write that names another owner or a new password gets 409. Any other write cancels the drop, and says so in the header \`X-Notice\`.
4. A change that follows an answer, at any member, acts on that answer or is told to retry. A read at another member may lag behind.
5. A condition on a write is honoured or refused, never ignored. \`If-Match\` takes an \`ETag\`, and \`If-None-Match: *\` means "create only".

### Wait for the effect

Success means that the cluster has recorded a change, also for \`DELETE\`. PostgreSQL follows a moment later, so poll. Ask the member that answered the change, or add \`?consistency=linearizable\`, because another member may still show the previous version as \`in-force\`.

| after a change of | read | until |
| --- | --- | --- |
| a role, database, publication, subscription or logical slot | its own path | \`state\` is \`in-force\`. With \`impossible\`, read \`reason\`. A dropped publication or subscription answers 404 once it is gone |
| a pg_hba.conf rule | \`/v1/access/hba\` | \`members[].state\` is \`in-force\` for each member that is up |
| a parameter | \`/v1/spec\` | \`members[].state\` is \`in-force\`. \`/v1/parameters\` then shows pending restarts |
| anything that answers 202 with an operation | the path in \`Location\` | \`status\` is \`succeeded\` or \`failed\` |

### Errors and retries

An error has a \`code\` for programs, and a \`detail\` and a \`hint\` for people. A hint may name a command of \`guacamole\`, which is a client of this API.

Give your program the addresses of all members, and each change a fresh \`Idempotency-Key\`. After 502, 503, 504 or no answer, as during a failover, wait for \`Retry-After\` or a second, and send the same request with the same key to the next member. After 409 or 412, look at \`code\`: with \`stale-generation\`, read again, and with \`drop-pending\`, wait for the drop.

### Values

Releases add fields and values, so ignore those that you do not know. A list of values that can grow is a string with \`x-extensible-enum\`. A field that takes several types, such as a parameter's value, has no type, and its description names them.

Times are ISO 8601 in UTC. A duration whose name ends in \`Ms\` or \`Seconds\` has that unit, \`expiresIn\` is in seconds, and a duration that is a string names its unit, as in \`"2h"\`.

No route returns a connection string. Take the hosts and ports from \`members[].postgresAddress\` in \`GET /v1/cluster\`.`;
