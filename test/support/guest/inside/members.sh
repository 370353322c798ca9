# Functions for the members of `strict-cluster.ts`. The first argument is a member's number.
AS_POSTGRES=(setpriv --reuid postgres --regid postgres --init-groups --)
g() { "${AS_POSTGRES[@]}" guacamole "${@:2}" --config "/srv/m$1/guacamole.toml"; }
sql() { "${AS_POSTGRES[@]}" /opt/postgres/bin/psql -XAtq -v ON_ERROR_STOP=1 -h "/srv/m$1" -p "543$1" -c "$2"; }
until_true() { until [ "$(sql "$1" "$2" 2>/dev/null)" = t ]; do sleep 1; done; }
kilobytes() { awk -v name="$1:" '$1 == name { print $2 }' "${2:-/proc/meminfo}"; }

configure() {
  install -d -o postgres "/srv/m$1" /srv/base /srv/wal
  cat >"/srv/m$1/guacamole.toml" <<END
name = "m$1"
data-dir = "/srv/m$1/member"
api.listen = "127.0.0.1:801$1"
peer.listen = "127.0.0.1:802$1"
[postgres]
bin-dir = "/opt/postgres/bin"
data-dir = "/srv/m$1/data"
listen = "127.0.0.1:543$1"
socket-dir = "/srv/m$1"
backup-dir = "/srv/base"
END
}

# Each member has a control group, so that all its processes can end at once. The limits are those of Pigsty.
start() {
  mkdir -p "/sys/fs/cgroup/m$1"
  (
    echo $BASHPID >"/sys/fs/cgroup/m$1/cgroup.procs"
    umask 077
    ulimit -u 1048576 -n 1048576 -s unlimited -l 2500000
    echo -1000 >/proc/self/oom_score_adj
    g "$1" run >>"/srv/m$1/log" 2>&1
  ) &
  until [ -S "/srv/m$1/member/api.sock" ]; do sleep 1; done
}
cut_power() { echo 1 >"/sys/fs/cgroup/m$1/cgroup.kill"; while grep -q . "/sys/fs/cgroup/m$1/cgroup.procs"; do sleep 0.1; done; }

join_cluster() { g "$1" join 127.0.0.1:8012 --token "$(g 2 member add -o json | sed -n 's/.*"token": *"\([^"]*\)".*/\1/p')"; }

# Prints the command and the megabytes of each of guacamole's processes.
charges() {
  for pid in $(cat "/sys/fs/cgroup/m$1/cgroup.procs"); do
    [ "$(cat "/proc/$pid/comm" 2>/dev/null)" = guacamole ] || continue
    echo "$(cut -d '' -f 2 "/proc/$pid/cmdline" | tr -d '\0') $(($(kilobytes VmData "/proc/$pid/status") / 1024))"
  done
}
