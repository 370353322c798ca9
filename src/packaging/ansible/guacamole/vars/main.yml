guacamole_package_copy: /var/cache/guacamole{{ guacamole_package_file | splitext | last }}
# A text with the version that the host has after the run. A package without a version leaves the installed one.
guacamole_wanted_release: >-
  {{ guacamole_package_file | basename or (guacamole_package if guacamole_package is search('[0-9]') else guacamole_installed.results[0].stdout) }}

# What the host's files ask for. A key 'program' names one that the owner has brought.
guacamole_is_debian: "{{ ansible_facts.pkg_mgr == 'apt' }}"
guacamole_chooses_major: "{{ guacamole_postgres_major | string != '' and not guacamole_config.tags.witness | default(false) }}"
guacamole_bin_dir: "{{ '/usr/lib/postgresql/' if guacamole_is_debian else '/usr/pgsql-' }}{{ guacamole_postgres_major }}/bin"
guacamole_lacking: "{{ guacamole_search.stdout_lines | map('basename') | list }}"
guacamole_needs_pgbouncer: >-
  {{ 'pgbouncer' in guacamole_lacking and guacamole_config.pooler | default(none) is mapping
     and guacamole_config.pooler.enabled | default(true) and guacamole_config.pooler.program is not defined }}
guacamole_needs_pgbackrest: >-
  {{ 'pgbackrest' in guacamole_lacking and guacamole_config.backup.tool | default('') == 'pgbackrest'
     and guacamole_config.backup.program is not defined }}
guacamole_programs: >-
  {{ ([('postgresql-%s' if guacamole_is_debian else 'postgresql%s-server') % guacamole_postgres_major]
      if guacamole_chooses_major and 'postgres' in guacamole_lacking else [])
     + (['pgbouncer>=1.24' if guacamole_is_debian else 'pgbouncer >= 1.24'] if guacamole_needs_pgbouncer else [])
     + (['pgbackrest'] if guacamole_needs_pgbackrest else []) }}

guacamole_spec: "{{ lookup('ansible.builtin.file', guacamole_spec_file) | string if guacamole_spec_file != '' else '' }}"
# 'guacamole spec export --full' writes {file: secrets/NAME}, which is the same place beside the host's spec.
guacamole_secrets: >-
  {{ [guacamole_spec | string | regex_replace('(?m)(^| )#.*', ''), guacamole_config | to_json, guacamole_pgbackrest | to_json] | join(' ')
     | regex_findall('(?:/etc/guacamole/|[{ ]file: +[^ /]?)secrets/([A-Za-z0-9_][A-Za-z0-9_.@+~-]*)') | unique | list
     if guacamole_secrets_dir != '' else [] }}
guacamole_missing_secrets: >-
  {{ guacamole_secrets | difference(query('ansible.builtin.fileglob', guacamole_secrets_dir ~ '/*') | map('basename') | list)
     if guacamole_secrets_dir != '' else [] }}

# All of these read guacamole_status, the latest answer of this command. Only a member with a majority gives one.
guacamole_status_command: guacamole status --linearizable --output json
# Ansible works out each variable of an expression, also behind an 'and' that is false.
guacamole_cluster: "{{ guacamole_status.stdout | from_json if guacamole_status.rc == 0 else {} }}"
guacamole_member: >-
  {{ guacamole_cluster.members | selectattr('name', 'eq', guacamole_cluster.freshness.answeredBy) | first
     if guacamole_cluster else {} }}
# A standby cluster accepts no writes, and a member that an operator has stopped stays stopped.
guacamole_is_ready: >-
  {{ guacamole_status.rc == 0
     and (guacamole_cluster.isWritable or guacamole_cluster.site.role | default('') == 'standby')
     and (guacamole_member.state in guacamole_ready_states or guacamole_member.stopped is not none) }}
guacamole_ready_states: [running, streaming, delayed, voting]
guacamole_are_all_ready: >-
  {{ guacamole_is_ready | bool
     and guacamole_cluster.members | rejectattr('state', 'in', guacamole_ready_states) | selectattr('stopped', 'none') | list == []
     and 'unreachable' not in guacamole_cluster.members | map(attribute='state') | list }}

# The hosts of the play that are of this one's cluster.
guacamole_fellows: >-
  {{ ansible_play_batch | map('extract', hostvars) | selectattr('guacamole_cluster_name', 'eq', guacamole_cluster_name)
     | map(attribute='inventory_hostname') | list }}
guacamole_ready_hosts: >-
  {{ guacamole_fellows | map('extract', hostvars) | selectattr('guacamole_was_ready') | map(attribute='inventory_hostname') | list }}
