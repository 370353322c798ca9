/**
 * The environment variable in which the supervisor passes the encryption key of the member's database to a
 * member process that the supervisor starts. That process may be unable to read the key file, because the
 * service manager may have removed the file when the member's unit stopped.
 */
export const STORE_KEY_VARIABLE = "GUACAMOLE_STORE_KEY";
