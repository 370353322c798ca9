guacamole_package_copy: /var/cache/guacamole{{ guacamole_package_file | splitext | last }}

# All of these read guacamole_status, the latest answer of this command. Only a member with a majority gives one.
guacamole_status_command: guacamole status --linearizable --output json
# Ansible works out each variable of an expression, also behind an 'and' that is false.
guacamole_cluster: "{{ guacamole_status.stdout | from_json if guacamole_status.rc == 0 else {} }}"
guacamole_member: >-
  {{ guacamole_cluster.members | selectattr('name', 'eq', guacamole_cluster.freshness.answeredBy) | first
     if guacamole_cluster else {} }}
# A site that follows another takes no writes, and a member that somebody has stopped stays so.
guacamole_is_ready: >-
  {{ guacamole_status.rc == 0
     and (guacamole_cluster.isWritable or guacamole_cluster.site.role | default('') == 'standby')
     and (guacamole_member.state in guacamole_ready_states or guacamole_member.stopped is not none) }}
guacamole_ready_states: [running, streaming, delayed, voting]
guacamole_are_all_ready: >-
  {{ guacamole_is_ready | bool
     and guacamole_cluster.members | rejectattr('state', 'in', guacamole_ready_states) | selectattr('stopped', 'none') | list == []
     and 'unreachable' not in guacamole_cluster.members | map(attribute='state') | list }}
guacamole_ready_hosts: >-
  {{ ansible_play_batch | map('extract', hostvars) | selectattr('guacamole_was_ready') | map(attribute='inventory_hostname') | list }}
