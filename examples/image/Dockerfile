# Elenchus, and the servers that it is to test. The build context needs only the binary and entrypoint.sh.
ARG BASE=debian:12-slim
FROM $BASE

# Debian packages, such as "etcd-server etcd-client".
ARG PACKAGES=
RUN if [ -n "$PACKAGES" ]; then \
        apt-get update && \
        DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends $PACKAGES && \
        rm -rf /var/lib/apt/lists/*; \
    fi

COPY elenchus /usr/local/bin/
COPY entrypoint.sh /usr/local/bin/elenchus-entrypoint
# Fails the build if the binary needs a newer C library than the base image has.
RUN elenchus --version

# There is no USER: a sidecar needs root, and a fleet's pods choose their own user.
ENTRYPOINT ["elenchus-entrypoint"]
CMD ["--help"]
