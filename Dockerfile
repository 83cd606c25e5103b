# An image that runs one node: `troupe start`. Build it in a checkout:
#   docker build --tag troupe:local .
# The Helm chart in deploy/chart and the file for Docker Compose in examples/deploy use it.
FROM node:26-slim AS build
WORKDIR /source
COPY . .
RUN npm ci && npm run pack
WORKDIR /opt/troupe
# The client of S3 is for the option `backup`.
# The file has one version, which hadolint cannot see.
# hadolint ignore=DL3016
RUN npm install --prefix . --ignore-scripts --no-audit --no-fund /source/troupe-*.tgz @aws-sdk/client-s3@3.1204.0

FROM node:26-slim
COPY --from=build /opt/troupe/node_modules /opt/troupe/node_modules
# A new volume takes its owner from this folder.
RUN install -d -o 1000 -g 1000 /data
# A node that listens on 0.0.0.0 refuses to start without TROUPE_SECRET.
# TROUPE_CONNECT leads the other commands to this node, as in `docker exec NAME troupe status`.
# In production, a node refuses the unnamed volume that a container gets if nobody mounts one at /data.
ENV PATH=/opt/troupe/node_modules/.bin:$PATH \
    NODE_ENV=production \
    TROUPE_DATA_DIR=/data \
    TROUPE_LISTEN=0.0.0.0:7400 \
    TROUPE_HTTP=0.0.0.0:7480 \
    TROUPE_CONNECT=127.0.0.1:7400
# The user `node`. Kubernetes can check `runAsNonRoot` only with a number.
USER 1000:1000
WORKDIR /data
VOLUME /data
EXPOSE 7400 7480
# Swarm restarts unhealthy containers, and resolves only the names of healthy ones. So the check must not need a majority.
HEALTHCHECK --interval=5s --start-period=60s \
  CMD ["node", "-e", "fetch('http://127.0.0.1:7480/live').then(({ ok }) => process.exit(ok ? 0 : 1))"]
# No shell and no npm stand before the node, so it gets SIGTERM and hands over its shards.
ENTRYPOINT ["troupe"]
CMD ["start"]
