// This program gives node-postgres only the URL in its argument, and prints the session's login or the error.
import pg from "pg";

const client = new pg.Client(process.argv[2]);
try {
  await client.connect();
  console.log((await client.query("SELECT session_user")).rows[0].session_user);
} catch (error) {
  console.log(error.message);
  process.exitCode = 1;
}
await client.end();
