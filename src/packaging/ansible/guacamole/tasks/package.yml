# One that the host has from elsewhere is left alone.
- name: Look which programs are missing
  ansible.builtin.shell: >-
    for each in pg_lsclusters pgbouncer pgbackrest {{ (guacamole_bin_dir ~ '/postgres') | quote }};
    do PATH=$PATH:/usr/sbin command -v "$each" >/dev/null || echo "$each"; done
  register: guacamole_search
  check_mode: false
  changed_when: false

# The package has this file too, but Ansible installs PostgreSQL before it.
- name: Keep Debian from starting a PostgreSQL of its own
  when: ansible_facts.pkg_mgr == "apt"
  block:
    - name: Make the directory of that setting
      ansible.builtin.file:
        path: /etc/postgresql-common/createcluster.d
        state: directory
        mode: "0755"
    - name: Write that setting
      ansible.builtin.copy:
        dest: /etc/postgresql-common/createcluster.d/guacamole.conf
        content: "create_main_cluster = false\n"
        mode: "0644"
        force: false

- name: Add a source of packages
  when: ansible_facts.pkg_mgr == "apt" and guacamole_apt_source != ""
  block:
    - name: Install postgresql-common, which has the key of PostgreSQL's repository
      ansible.builtin.apt:
        name: postgresql-common
      when: "'pg_lsclusters' in guacamole_lacking"
    - name: Write the source
      ansible.builtin.copy:
        dest: /etc/apt/sources.list.d/guacamole.list
        content: "{{ guacamole_apt_source }}\n"
        mode: "0644"
      register: guacamole_source
    # Also after a run that ended between the two.
    - name: Read its list of packages
      ansible.builtin.apt:
        update_cache: true
      changed_when: false
      when: (guacamole_source is changed or guacamole_programs != []) and not ansible_check_mode

# Debian's package starts it on the pooler's port.
- name: Mask PgBouncer's own service
  ansible.builtin.file:
    path: /etc/systemd/system/pgbouncer.service
    src: /dev/null
    state: link
    follow: false
  when: guacamole_needs_pgbouncer | bool

- name: Install the PostgreSQL, PgBouncer and pgBackRest that the host lacks (Debian 12 needs guacamole_apt_source)
  ansible.builtin.package:
    name: "{{ guacamole_programs }}"
  # In check mode the source has not been added.
  when: guacamole_programs != [] and not (ansible_check_mode and guacamole_source is changed)

- name: Install from a repository
  ansible.builtin.package:
    name: "{{ guacamole_package }}"
  when: guacamole_package_file == ""

- name: Copy the package
  ansible.builtin.copy:
    src: "{{ guacamole_package_file }}"
    dest: "{{ guacamole_package_copy }}"
    mode: "0644"
  register: guacamole_copy
  when: guacamole_package_file != ""

- name: Install from the file
  # In check mode it has not been copied.
  when: guacamole_package_file != "" and not (ansible_check_mode and guacamole_copy is changed)
  block:
    - name: Install with apt
      ansible.builtin.apt:
        deb: "{{ guacamole_package_copy }}"
      when: ansible_facts.pkg_mgr == "apt"
    - name: Install with dnf
      ansible.builtin.dnf:
        name: "{{ guacamole_package_copy }}"
        # 'make package' does not sign.
        disable_gpg_check: true
      when: ansible_facts.pkg_mgr != "apt"
