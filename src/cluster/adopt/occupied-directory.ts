/**
 * The remedies for a member's data directory that already has contents. guacamole cannot know what that data
 * is worth, so no remedy deletes it. The text has no final full stop.
 */
export const OCCUPIED_DIRECTORY_REMEDY =
  "Set postgres.data-dir of that member to another directory and restart it, or rename the existing one (mv). To bring a PostgreSQL that runs there into a new cluster, use 'guacamole adopt'";
