# Build from the root of the installed package, or of a clone after `npm ci` or `npm run build`:
#   docker build --file deploy/Dockerfile --tag kvorum:0.5.0 .
ARG NODE_IMAGE=node:24-bookworm-slim

FROM ${NODE_IMAGE} AS dependencies
WORKDIR /opt/kvorum
# A clone has a lock file, and the package has none. LevelDB's binding is prebuilt, so no script needs to run.
COPY package*.json ./
RUN npm pkg delete devDependencies && npm install --omit=dev --ignore-scripts --no-audit --no-fund

FROM ${NODE_IMAGE}
COPY --from=dependencies /opt/kvorum /opt/kvorum
COPY bin /opt/kvorum/bin
COPY dist /opt/kvorum/dist
COPY deploy/offsite /opt/kvorum/deploy/offsite
COPY LICENSE /opt/kvorum/
RUN chmod -R a+rX /opt/kvorum \
  && chmod 755 /opt/kvorum/bin/kvorum.js \
  && ln -s /opt/kvorum/bin/kvorum.js /usr/local/bin/kvorum \
  && install -d -o 1000 -g 1000 -m 700 /var/lib/kvorum

# The user is numeric, so that Kubernetes can verify runAsNonRoot.
USER 1000:1000
# A node writes only to its data directory, so the root file system can be read-only.
ENV KVORUM_DATA_DIR=/var/lib/kvorum/data
VOLUME /var/lib/kvorum
WORKDIR /var/lib/kvorum
EXPOSE 7401 7411
ENTRYPOINT ["kvorum"]
CMD ["start"]
