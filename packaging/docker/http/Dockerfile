# nginx with TLS, the paths of the HTTP API and the dashboard. PostgREST runs beside it, in the same network namespace.
FROM node:26-trixie-slim AS dashboard
COPY docs /src/docs
COPY http/dashboard /src/http/dashboard
WORKDIR /src/http/dashboard
RUN npm ci --no-audit --no-fund && npm run build

FROM nginx:1.30-trixie
COPY http/nginx-site.conf /etc/nginx/conf.d/default.conf
RUN mkdir -p /var/cache/nginx && sed -i 's|^proxy_cache_path |&/var/cache/nginx/|' /etc/nginx/conf.d/default.conf
# where nginx-site.conf looks
COPY --from=dashboard /src/http/dashboard/dist /usr/share/postgresql/15/federated/dashboard
COPY packaging/docker/http/certificate.sh /docker-entrypoint.d/10-certificate.sh
