# ansible-galaxy installs a role from an archive only if it has this file.
galaxy_info:
  role_name: guacamole
  author: guacamole developers
  description: A highly available PostgreSQL cluster, managed by guacamole
  license: Apache-2.0
  min_ansible_version: "2.14"
dependencies: []
