ARG BASE_IMAGE=debian:stable-slim
FROM $BASE_IMAGE
# A base image that has both programs needs no network.
RUN command -v python3 && command -v psql || \
    { apt-get update && apt-get install --yes --no-install-recommends python3 postgresql-client; }
COPY app.py /
USER nobody
CMD ["python3", "/app.py"]
