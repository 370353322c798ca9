// Runs each line of its input as a query through node-postgres, and prints the first value. Ends at the first error.
import { createInterface } from "node:readline";
import pg from "pg";

// The manual's code makes the pool.
const [connectionString, code] = process.argv.slice(2);
const pool = new Function("pg", "connectionString", "ca", code)(pg, connectionString, process.env.CA);

for await (const text of createInterface({ input: process.stdin }))
  console.log((await pool.query({ text, rowMode: "array" })).rows[0][0]);
process.exit();
