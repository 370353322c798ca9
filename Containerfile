# Two images of one executable. `make image` builds it and then both; the build context is dist/, nothing else.
#
#   sidecar   the member (`guacamole run`), in a container of its own beside PostgreSQL's
#   postgres  a stock PostgreSQL image with PgBouncer and pgBackRest, whose entry point is our supervisor
#
# In a pod the two share the volume /run/guacamole (the supervisor's socket) and the directory of PostgreSQL's own socket.
# Both run as the same user, which is that of the stock image.
# Base images are build arguments. They need a shell and glibc (2.17 or newer), which Alpine lacks.
# With MINIMAL=yes, or on a base without apt, only the packages that other arguments name are installed.
# A program that a base has already stays as it is: pgBackRest, for one, must have the version of its repository's host.

ARG BASE_IMAGE=docker.io/library/debian:trixie-slim
ARG POSTGRES_IMAGE=docker.io/library/postgres:18-trixie

FROM ${BASE_IMAGE} AS sidecar
ARG MINIMAL=no
RUN set -eu; \
    case "${MINIMAL}" in ""|no|yes) ;; *) echo "MINIMAL: '${MINIMAL}' is neither yes nor no" >&2; exit 1 ;; esac; \
    if [ "${MINIMAL}" = yes ] || ! command -v apt-get >/dev/null; then \
      echo "CA certificates are not added: MINIMAL=yes, or the base has no apt" >&2; \
    elif ! command -v update-ca-certificates >/dev/null; then \
      apt-get update && DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends ca-certificates \
        || { echo "apt could not install ca-certificates. MINIMAL=yes builds without a source of packages" >&2; exit 1; }; \
      rm -rf /var/lib/apt/lists/*; \
    fi
ARG VERSION=unknown
# The user of the stock PostgreSQL image: the socket's mode is 0660.
ARG USER_ID=999
LABEL org.opencontainers.image.title="guacamole" \
      org.opencontainers.image.description="The member: control plane of a PostgreSQL cluster" \
      org.opencontainers.image.licenses="Apache-2.0" \
      org.opencontainers.image.version="${VERSION}"
RUN install -d -m 0750 -o ${USER_ID} -g ${USER_ID} \
    /var/lib/guacamole /run/guacamole /run/postgresql /var/lib/postgresql/guacamole
COPY guacamole /usr/local/bin/guacamole
COPY LICENCES.txt /usr/share/doc/guacamole/copyright
COPY sbom.cdx.json /usr/share/guacamole/sbom.cdx.json
# With vm.overcommit_memory = 2, the runtime would otherwise be charged up to 5 GB while it starts.
ENV BUN_JSC_structureHeapSizeInKB=131072 BUN_JSC_jitMemoryReservationSize=16777216
ENV GUACAMOLE_DATA_DIR=/var/lib/guacamole \
    GUACAMOLE_POSTGRES_DATA_DIR=/var/lib/postgresql/guacamole/data \
    GUACAMOLE_SUPERVISOR_SOCKET=/run/guacamole/supervisor.sock
# HTTP for people and load balancers; members among themselves.
EXPOSE 8008 8009
VOLUME /var/lib/guacamole
WORKDIR /var/lib/guacamole
USER ${USER_ID}:${USER_ID}
STOPSIGNAL SIGTERM
ENTRYPOINT ["/usr/local/bin/guacamole", "run"]

FROM ${BASE_IMAGE} AS empty
RUN mkdir /empty

FROM ${POSTGRES_IMAGE} AS postgres
ARG MINIMAL=no
# Another major of PostgreSQL beside the stock image's, for a major upgrade. It is added to the stock image's source of packages.
ARG SECOND_MAJOR=""
# More Debian packages, such as "postgresql-18-pgvector".
ARG PACKAGES=""
RUN set -eu; \
    case "${SECOND_MAJOR}" in \
      "") ;; \
      "${PG_MAJOR:-}") echo "SECOND_MAJOR: POSTGRES_IMAGE has ${PG_MAJOR} already; name the other major of the upgrade" >&2; exit 1 ;; \
      [1-9][0-9]) list=/etc/apt/sources.list.d/pgdg.list; [ ! -f $list ] || sed -i "/^deb /s/\$/ ${SECOND_MAJOR}/" $list ;; \
      *) echo "SECOND_MAJOR: '${SECOND_MAJOR}' is no major version; name one, such as 17" >&2; exit 1 ;; \
    esac; \
    set -- ${SECOND_MAJOR:+postgresql-${SECOND_MAJOR}} ${PACKAGES}; \
    if [ "${MINIMAL}" != yes ] && command -v apt-get >/dev/null; then \
      command -v update-ca-certificates >/dev/null || set -- ca-certificates "$@"; \
      for each in pgbouncer pgbackrest; do command -v $each >/dev/null || set -- $each "$@"; done; \
    else echo "CA certificates, PgBouncer and pgBackRest are not added: MINIMAL=yes, or the base has no apt" >&2; fi; \
    if [ $# -gt 0 ]; then \
      apt-get update && DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends -o Dpkg::Options::=--force-confold "$@" \
        || { echo "apt could not install $*. MINIMAL=yes, without SECOND_MAJOR and PACKAGES, builds without a source of packages" >&2; exit 1; }; \
      rm -rf /var/lib/apt/lists/*; \
    fi; \
    install -d -m 0750 -o postgres -g postgres /run/guacamole
ARG VERSION=unknown
LABEL org.opencontainers.image.title="guacamole-postgres" \
      org.opencontainers.image.description="PostgreSQL under guacamole's supervisor" \
      org.opencontainers.image.licenses="Apache-2.0" \
      org.opencontainers.image.version="${VERSION}"
# The supervisor keeps its own files beside the data directory, so the volume is the directory above both.
# That is inside a volume of the stock image, where some builders discard all changes of RUN.
COPY --from=empty --chown=postgres:postgres /empty /var/lib/postgresql/guacamole
COPY guacamole /usr/local/bin/guacamole
COPY LICENCES.txt /usr/share/doc/guacamole/copyright
COPY sbom.cdx.json /usr/share/guacamole/sbom.cdx.json
# With vm.overcommit_memory = 2, the runtime would otherwise be charged up to 5 GB while it starts.
ENV BUN_JSC_structureHeapSizeInKB=65536 BUN_JSC_jitMemoryReservationSize=16777216
ENV PGDATA=/var/lib/postgresql/guacamole/data
EXPOSE 5432
VOLUME /var/lib/postgresql/guacamole
USER postgres
# The stock image stops PostgreSQL by SIGINT; the supervisor understands SIGTERM.
STOPSIGNAL SIGTERM
ENTRYPOINT ["/usr/local/bin/guacamole", "supervise"]
CMD ["--container", "--socket", "/run/guacamole/supervisor.sock", "--data-dir", "/var/lib/postgresql/guacamole/data"]
