# The image has the binary, its libraries and the certificates of public authorities: no shell and no package manager.
#
#   docker build -t ringside .
#   docker run --rm ringside agent --help
#
# Everything that runs is in /usr/local and works in any image, so `ringside run` can start your app in the image of the app:
#
#   COPY --from=ringside /usr/local /usr/local

FROM debian:12-slim AS build
# A file of the context: this binary goes into the image, and nothing is compiled.
ARG BINARY=
WORKDIR /src
# The packages first: they change less often than the sources, so their layer is kept.
COPY scripts/bootstrap scripts/bootstrap
RUN scripts/bootstrap image $([ -n "$BINARY" ] || echo build)
COPY . .
RUN if [ -z "$BINARY" ]; then scripts/dev build pgo; fi
RUN scripts/lib/image_files "${BINARY:-build/pgo/ringside}" /image

FROM scratch AS runtime
COPY --from=build /image /
USER 7600
WORKDIR /var/lib/ringside
# What a member keeps over a restart, and over its container when the volume is named: the others' addresses, its keys.
ENV RINGSIDE_NODE_DATA_DIR=/var/lib/ringside
VOLUME /var/lib/ringside
# 7600: the local API; 7601: the other members.
EXPOSE 7600 7601
# Whether ringside itself serves. An app that waits for this is not waited for.
HEALTHCHECK --interval=5s --timeout=3s --start-period=10s CMD ["ringside", "wait", "--for", "outbound", "--timeout", "2s"]
ENTRYPOINT ["ringside"]
CMD ["agent"]

# With the demo app of config/compose.
FROM python:3-slim AS demo
COPY --from=runtime /usr/local /usr/local
COPY config/compose/app.py /demo/app.py
RUN install -d -m 1777 /srv/state
USER 7600
ENTRYPOINT ["ringside"]

FROM runtime
