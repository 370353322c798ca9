/**
 * The ways out where the place for PostgreSQL is taken, without a full stop. Nobody here knows what that data is worth to somebody, so
 * each of them loses nothing.
 */
export const MAKE_ROOM =
  "Set postgres.data-dir of that member to another directory and restart it, or rename the existing one (mv). To bring a PostgreSQL that runs there into a new cluster, use 'guacamole adopt'";
