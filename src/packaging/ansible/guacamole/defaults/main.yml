# A .deb or .rpm file on the control machine. Empty: guacamole_package comes from the host's repositories.
guacamole_package_file: ""
# With a version, such as guacamole=0.10.0 for apt or guacamole-0.10.0 for dnf, an older installation is upgraded.
guacamole_package: guacamole
# PostgreSQL's major version, which the role installs and sets in bin-dir. Empty: the version that the package depends on.
guacamole_postgres_major: ""
# A line of sources.list, such as that of apt.postgresql.org, whose key is in /usr/share/postgresql-common/pgdg. Empty: none is added.
guacamole_apt_source: ""
# The keys and sections of guacamole.toml. The role adds init = "auto", the secret and the spec's path.
guacamole_config: {}
# Required: the cluster secret, the same on every host and at least 20 characters long: openssl rand -hex 32
guacamole_secret: ""
# The spec (desired state), as a file on the control machine. Empty: none is applied.
# With `initialize: {tune: oltp}` in it, a new cluster starts with parameters that fit its hardware.
guacamole_spec_file: ""
# A directory on the control machine. Each /etc/guacamole/secrets/NAME that a host's files refer to is copied from it. Empty: nothing is copied.
guacamole_secrets_dir: ""
# The [global] options of pgBackRest's configuration. The role adds the stanza from guacamole_config. Empty: that file is not written.
guacamole_pgbackrest: {}
# Its options for archiving WAL, which override those. They are left out if guacamole_pgbackrest has archive-async.
guacamole_pgbackrest_push:
  archive-async: "y"
  process-max: 2
  compress-type: lz4
  compress-level: 1
# Extra options for 'guacamole apply', such as --declare.
guacamole_apply_options: [--reason, Ansible]
# How many times to check whether a member is ready, two seconds apart. Large clones need more.
guacamole_retries: 150
# Continue even if another member is not ready, and replace a secret that differs.
guacamole_force: false
