/**
 * Invalid data has arrived from the network. This error closes the connection that carried the data, and
 * affects nothing else.
 */
export class MalformedError extends Error {
  override readonly name = "MalformedError";
}
