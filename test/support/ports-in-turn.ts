/** Ports for tests. One process never gets the same one twice, although nobody listens on it yet when it is drawn. */
import { freePorts } from "../../src/demo/local-cluster.ts";

const FIRST = 10_000;
const COUNT = 20_000;
const STRIDE = 16;

let cursor = Math.floor((Math.random() * COUNT) / STRIDE) * STRIDE;

/** The first of 16 ports in a row. `LocalCluster` takes it in place of a random integer. */
export function nextPort(): number {
  cursor = (cursor + STRIDE) % COUNT;
  return FIRST + cursor;
}

/** One that nobody listens on now. */
export function freePort(): number {
  const [port = 0] = freePorts(1, nextPort);
  return port;
}
