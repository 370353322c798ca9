# make-rpm.ts lays out the files, and defines guacamole_version, pgdg_servers and pgdg_contribs.

# Nothing strips or rewrites the executable: the program is data inside Bun's own.
%global __os_install_post %{nil}
%global debug_package %{nil}
%global _build_id_links none
# What every rpm reads, RHEL 8's too, and also in FIPS mode.
%global _binary_payload w3.gzdio
%global _binary_filedigest_algorithm 8
# From 4.19 on rpmbuild requires "group(postgres)", which PostgreSQL's packages for RHEL 8 and 9 do not provide.
%global _use_weak_usergroup_deps 1
# Two builds of a commit are equal: neither the host nor the clock is recorded.
%global _buildhost localhost
%global use_source_date_epoch_as_buildtime 1
%global source_date_epoch_from_changelog 0

# PGDG's packages, or AppStream's from a stream that is new enough. PGDG's 14 provides ">= 14", which overlaps ">= 15".
%global servers (%{pgdg_servers} or (postgresql-server >= 15 without postgresql-server < 15))

Name: guacamole
Version: %{guacamole_version}
Release: 1
Summary: High availability for PostgreSQL
License: Apache-2.0
AutoReqProv: no
Requires: glibc >= 2.17
Requires: systemd
# runuser and setpriv.
Requires: util-linux
Requires: %{servers}
# The server's package makes the user and the group postgres, and the socket directory at each boot.
Requires(pre): %{servers}
Requires(pre): coreutils, grep, sed, util-linux
Requires(post): coreutils, systemd, util-linux
Requires(preun): systemd, util-linux
Requires(postun): systemd
# Extensions, pg_amcheck for rehearsals, and in AppStream pg_waldump.
Recommends: %{pgdg_contribs}
Recommends: (postgresql-contrib if postgresql-server)
Suggests: pgbouncer >= 1.24

%description
One program beside each PostgreSQL makes a cluster that fails over by itself,
loses no acknowledged commit, and is run through one API.

%install
mkdir -p %{buildroot}
cp -a %{_sourcedir}/usr %{buildroot}/

%pre
[ "$1" -gt 1 ] || exit 0
# include refuse-older-cluster.sh

%post
# PostgreSQL runs on, whatever happens here: the unit has KillMode=process. $1 is 1 at an installation, and more at an upgrade.
file=/etc/guacamole/guacamole.toml
if [ -e $file ]; then
  # It may hold the cluster's secret.
  chgrp postgres $file
  chmod o-rwx $file
elif [ ! -d /etc/guacamole/clusters ]; then
  echo "guacamole: write $file, then run 'systemctl start guacamole'"
fi
# Not left to a preset, which would disable them: without its file guacamole does not start anyway.
if [ "$1" -eq 1 ]; then systemctl --quiet --no-reload enable guacamole.service guacamole-handover.service; fi
# A wrong file stops guacamole, not the installation: systemd keeps trying, and the log says what is wrong.
invoke() {
  systemctl "$1" "guacamole$2.service" || echo "guacamole does not start: see 'journalctl -u guacamole$2'" >&2
}
# A cluster that needs the migration is not started, because systemd would try that again and again.
start() {
  runuser -u postgres -- /usr/bin/guacamole upgrade migrate --check --config "$1" </dev/null >/dev/null || [ $? != 3 ] || return 0
  invoke start
}
if [ -d /run/systemd/system ]; then
  systemctl daemon-reload
  if [ "$1" -gt 1 ]; then
    invoke try-restart
    invoke try-restart '@*'
  elif [ -e $file ]; then
    start $file
  fi
fi

%preun
# Stops the member and the pooler. At an upgrade, where $1 is not 0, both run on.
[ "$1" -eq 0 ] || exit 0
systemctl --quiet --no-reload disable guacamole.service guacamole-handover.service guacamole@.service
if [ -d /run/systemd/system ]; then sh /usr/share/guacamole/before-removal.sh systemctl || :; fi

%postun
# Data stays: guacamole.toml, /var/lib/guacamole and PostgreSQL's are removed by hand.
if [ "$1" -eq 0 ] && [ -d /run/systemd/system ]; then systemctl daemon-reload; fi

%posttrans
# This runs last, because an upgrade removes the directory if an earlier package owned it and it is empty.
sh /usr/share/guacamole/prepare-directory.sh

%files
%defattr(0644,root,root,0755)
%attr(0755,root,root) /usr/bin/guacamole
/usr/lib/systemd/system/guacamole.service
/usr/lib/systemd/system/guacamole-handover.service
/usr/lib/systemd/system/guacamole@.service
/usr/lib/systemd/system/guacamole-handover@.service
%dir /usr/lib/systemd/system/mount.d
/usr/lib/systemd/system/mount.d/guacamole.conf
/usr/share/bash-completion/completions/guacamole
/usr/share/fish/vendor_completions.d/guacamole.fish
/usr/share/zsh/site-functions/_guacamole
/usr/share/guacamole
%doc /usr/share/man/man1/guacamole.1.gz
%doc /usr/share/man/man5/guacamole.toml.5.gz
%doc /usr/share/doc/guacamole
%dir /usr/share/licenses/guacamole
%license /usr/share/licenses/guacamole/LICENSE
