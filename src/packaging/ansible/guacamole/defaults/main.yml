# A .deb or an .rpm on the machine that runs Ansible. Empty: guacamole_package comes from the host's repositories.
guacamole_package_file: ""
# With a version, such as guacamole=0.5.0 for apt or guacamole-0.5.0 for dnf, an older one is upgraded.
guacamole_package: guacamole
# The keys and sections of guacamole.toml. The role adds init = "auto" and the secret.
guacamole_config: {}
# With a section pooler in guacamole_config: the mode with which the poolers begin. Those that run keep theirs.
# session works with every driver. With transaction PHP's and Perl's drivers lose commits: read docs/pooler.md first.
guacamole_pooler_first_mode: session
# Required. The same on every host, 20 characters or more: openssl rand -hex 32
guacamole_secret: ""
# The spec, a file on the machine that runs Ansible. Empty: none is applied.
guacamole_spec_file: ""
# Further options of 'guacamole apply', such as --declare.
guacamole_apply_options: [--reason, Ansible]
# How often a member is asked whether it is ready, with two seconds in between. Large clones need more.
guacamole_retries: 150
# Goes on while another member is not ready, and replaces a different secret.
guacamole_force: false
