# Two images, built from the root of the repository:
#
#   docker build -f deploy/Dockerfile --target server -t REGISTRY/quorate-server:0.5.0 .
#   docker build -f deploy/Dockerfile --target agent  -t REGISTRY/quorate-agent:0.5.0 .
#
# All stages use Debian 12, because quorate-server is linked with its RocksDB library.
#
# `make package` makes the same images without Docker. Change deploy/package/build/images.sh together with this file.

FROM rust:1.100-bookworm AS build
WORKDIR /src
# The build dependencies of scripts/setup.sh, without those for tests.
RUN apt-get update \
 && apt-get install -y --no-install-recommends librocksdb-dev libclang1-14 \
 && rm -rf /var/lib/apt/lists/*
COPY . .
ENV CARGO_TARGET_DIR=/target
# The plugin is a static binary. Keep its flags the same as for `make plugin` in the Makefile.
RUN bash -euo pipefail -c '. scripts/env.sh; \
  cargo build --locked --release -p quorate-server -p quorate-ctl -p quorate-agent'
RUN bash -euo pipefail -c '. scripts/env.sh; host="$(rustc -vV | sed -n "s/^host: //p")"; \
  RUSTFLAGS="-C target-feature=+crt-static --cfg getrandom_backend=\"linux_getrandom\"" \
  cargo build --locked --profile plugin --target "$host" -p quorate-shim; \
  install -D "/target/$host/plugin/quorate" /out/agent/quorate; \
  install -s -D -t /out/agent /target/release/quorate-agent; \
  install -s -D -t /out/server /target/release/quorate-server /target/release/quoratectl'

# Replicas. Also contains quoratectl, which needs the public authorities for backups in S3.
FROM debian:12-slim AS server
RUN apt-get update \
 && apt-get install -y --no-install-recommends ca-certificates librocksdb7.8 \
 && rm -rf /var/lib/apt/lists/*
COPY --from=build /out/server/ /usr/local/bin/
LABEL org.opencontainers.image.title=quorate-server \
      org.opencontainers.image.version=0.5.0 \
      org.opencontainers.image.licenses=Apache-2.0
USER 65532:65532
EXPOSE 7600 7601
ENTRYPOINT ["/usr/local/bin/quorate-server"]

# The node agent, and the plugin that it installs.
FROM debian:12-slim AS agent
COPY --from=build /out/agent/ /usr/local/bin/
LABEL org.opencontainers.image.title=quorate-agent \
      org.opencontainers.image.version=0.5.0 \
      org.opencontainers.image.licenses=Apache-2.0
ENTRYPOINT ["/usr/local/bin/quorate-agent"]
