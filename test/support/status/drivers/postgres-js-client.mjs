// Runs each line of its input as a query through postgres.js, and prints the first value. Ends at the first error.
import { createInterface } from "node:readline";
import postgres from "postgres";

// One connection: each of a pool meets a dead host once.
const sql = postgres(process.argv[2], { max: 1 });

/** As the manual says: such a query was not sent, and is repeated. */
function query(text) {
  return sql
    .unsafe(text)
    .values()
    .catch((error) => (error.code === "CONNECT_TIMEOUT" ? query(text) : Promise.reject(error)));
}

for await (const line of createInterface({ input: process.stdin })) console.log((await query(line))[0][0]);
process.exit();
