# Build from the root of the installed package, or of a clone after `npm ci` or `npm run build`:
#   docker build --file deploy/Dockerfile --tag kvorum:0.10.0 .
ARG NODE_IMAGE=node:26-bookworm-slim

FROM ${NODE_IMAGE} AS application
WORKDIR /opt/kvorum
# A clone has a lock file, and the package has none. LevelDB's binding is prebuilt, so no script needs to run.
COPY package*.json ./
RUN npm pkg delete devDependencies && npm install --omit=dev --ignore-scripts --no-audit --no-fund
COPY bin bin
COPY dist dist
COPY deploy/offsite deploy/offsite
COPY LICENSE ./
# In the final stage, this would store every file a second time.
RUN chmod -R a+rX . && chmod 755 bin/kvorum.js

FROM ${NODE_IMAGE}
COPY --from=application /opt/kvorum /opt/kvorum
RUN ln -s /opt/kvorum/bin/kvorum.js /usr/local/bin/kvorum \
  && install -d -o 1000 -g 1000 -m 700 /var/lib/kvorum

# The user is numeric, so that Kubernetes can verify runAsNonRoot.
USER 1000:1000
# A node writes only to its data directory, so the root file system can be read-only.
ENV KVORUM_DATA_DIR=/var/lib/kvorum/data
# Backup commands need temporary space.
ENV TMPDIR=/var/lib/kvorum
VOLUME /var/lib/kvorum
WORKDIR /var/lib/kvorum
EXPOSE 7401 7411
ENTRYPOINT ["kvorum"]
CMD ["start"]
