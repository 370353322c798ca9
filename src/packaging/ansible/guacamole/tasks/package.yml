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
  # A check has not copied it.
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
