"""Pushes and pulls images with docker, skopeo, crane and `barque image push`, and through a pull-through cache.

Arguments: the `barque` binary, a scratch directory, and a free loopback port for the upstream registry.
"""

import base64
import hashlib
import io
import json
import os
import pathlib
import socket
import ssl
import subprocess
import sys
import tarfile
import urllib.request

import boto3
from ecs_client import until

barque, scratch, upstream = sys.argv[1], pathlib.Path(sys.argv[2]), f"127.0.0.1:{sys.argv[3]}"
ecr = boto3.client("ecr")
(authorization,) = ecr.get_authorization_token()["authorizationData"]
host = authorization["proxyEndpoint"].split("://")[1]
password = base64.b64decode(authorization["authorizationToken"]).decode().removeprefix("AWS:")
has_tls = os.environ["AWS_ENDPOINT_URL"].startswith("https")
os.environ["DOCKER_CONFIG"] = str(scratch / "docker")
os.environ["REGISTRY_AUTH_FILE"] = str(scratch / "skopeo.json")
# The bcrypt hash of "upstream-password".
UPSTREAM_USERS = "mirror:$2b$04$QxT.I/9dR3.9zZVt56rHVewmxHoUS9ImSrOOFEXRPujnn/8IFqEvC"


def run(*command, stdin=None, fails=False):
    """Returns the output of a command, or its error output if it is expected to fail."""
    done = subprocess.run([str(word) for word in command], input=stdin, capture_output=True, text=True)
    assert (done.returncode != 0) == fails, f"{command}: {done.stdout}{done.stderr}"
    return (done.stderr if fails else done.stdout).strip()


def tar(files):
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as archive:
        for name, data in files.items():
            entry = tarfile.TarInfo(name)
            entry.size = len(data)
            archive.addfile(entry, io.BytesIO(data))
    return buffer.getvalue()


def write_multi_platform_archive(path):
    """Writes an OCI layout with an index of two platforms, and returns the digest of the index."""
    files = {"oci-layout": b'{"imageLayoutVersion":"1.0.0"}'}

    def add(kind, content):
        data = content if isinstance(content, bytes) else json.dumps(content).encode()
        digest = hashlib.sha256(data).hexdigest()
        files[f"blobs/sha256/{digest}"] = data
        return {"mediaType": f"application/vnd.oci.image.{kind}", "digest": f"sha256:{digest}", "size": len(data)}

    def add_manifest(kind, **members):
        return add(kind, {"schemaVersion": 2, "mediaType": f"application/vnd.oci.image.{kind}", **members})

    images = []
    for architecture in ["amd64", "arm64"]:
        platform = {"os": "linux", "architecture": architecture}
        layer = add("layer.v1.tar", tar({"data": os.urandom(1 << 20)}))
        config = add("config.v1+json", {**platform, "rootfs": {"type": "layers", "diff_ids": [layer["digest"]]}})
        images.append({**add_manifest("manifest.v1+json", config=config, layers=[layer]), "platform": platform})
    index = add_manifest("index.v1+json", manifests=images)
    files["index.json"] = json.dumps({"schemaVersion": 2, "manifests": [index]}).encode()
    path.write_bytes(tar(files))
    return index["digest"]


def trust():
    """Makes crane trust the registry, and returns the options with which skopeo does."""
    if not has_tls:
        return ["--tls-verify=false"]
    run(barque, "image", "certificate", "--install", scratch / "certs.d")
    os.environ["SSL_CERT_FILE"] = str(scratch / "certs.d" / host / "ca.crt")
    return ["--cert-dir", str(scratch / "certs.d" / host)]


def check_barque_push(archive, digest):
    name = run(barque, "image", "push", "team/multi:1", "--archive", archive)
    assert name == f"{host}/team/multi:1", name
    again = subprocess.run([barque, "image", "push", "team/multi:2", "--archive", archive], capture_output=True)
    assert b"Uploading 0 of 4 blobs" in again.stderr, again
    (image,) = ecr.describe_images(repositoryName="team/multi", imageIds=[{"imageTag": "2"}])["imageDetails"]
    assert image["imageDigest"] == digest, image
    assert "from Docker" in run(barque, "image", "push", "no-such-image", fails=True)


def check_crane(digest):
    assert "401" in run("crane", "digest", f"{host}/team/multi:1", fails=True)
    run("crane", "auth", "login", host, "--username", "AWS", "--password-stdin", stdin=password)
    assert "NAME_UNKNOWN" in run("crane", "copy", f"{host}/team/multi:1", f"{host}/crane:1", fails=True)
    ecr.create_repository(repositoryName="crane", imageTagMutability="IMMUTABLE")
    run("crane", "copy", f"{host}/team/multi:1", f"{host}/crane:1")
    assert run("crane", "digest", f"{host}/crane:1") == digest
    run("crane", "pull", "--format", "oci", f"{host}/crane:1", scratch / "pulled")
    assert len(list((scratch / "pulled/blobs/sha256").iterdir())) == 7
    (scratch / "layer.tar").write_bytes(tar({"data": os.urandom(12 << 20)}))
    append = ["crane", "append", "--oci-empty-base", "--new_layer", scratch / "layer.tar", "--new_tag"]
    assert "TAG_INVALID" in run(*append, f"{host}/crane:1", fails=True)
    run(*append, f"{host}/crane:2")
    run("crane", "validate", "--remote", f"{host}/crane:2")
    assert run("crane", "ls", f"{host}/crane").split() == ["1", "2"]
    assert run("crane", "catalog", host).split() == ["crane", "team/multi"]

    layer = json.loads(run("crane", "manifest", f"{host}/crane:2"))["layers"][0]["digest"]
    url = ecr.get_download_url_for_layer(repositoryName="crane", layerDigest=layer)["downloadUrl"]
    with urllib.request.urlopen(url, context=ssl.create_default_context()) as response:
        assert f"sha256:{hashlib.sha256(response.read()).hexdigest()}" == layer
    run("crane", "delete", f"{host}/crane:2")
    assert run("crane", "ls", f"{host}/crane") == "1"


def check_skopeo(archive, digest, options):
    def with_prefix(prefix):
        return [option.replace("--", prefix, 1) if option.startswith("--") else option for option in options]

    login = ["skopeo", "login", *options, host, "--username", "AWS", "--password-stdin"]
    run(*login, stdin="wrong", fails=True)
    run(*login, stdin=password)
    ecr.create_repository(repositoryName="skopeo")
    copy = ["skopeo", "--insecure-policy", "copy", "--all", "--preserve-digests"]
    run(*copy, *with_prefix("--dest-"), f"oci-archive:{archive}", f"docker://{host}/skopeo:1")
    run(*copy, *with_prefix("--src-"), f"docker://{host}/skopeo:1", f"dir:{scratch / 'copied'}")
    assert f"sha256:{hashlib.sha256((scratch / 'copied/manifest.json').read_bytes()).hexdigest()}" == digest


def check_docker():
    """The daemon needs no certificate, because it does not verify registries on loopback."""
    name, renamed, multi = f"{host}/docker:1", f"{host}/renamed:1", f"{host}/team/multi:1"
    run("docker", "login", host, "--username", "AWS", "--password-stdin", stdin=password)
    ecr.create_repository(repositoryName="docker")
    try:
        image_id = run("docker", "import", scratch / "layer.tar", name)
        run("docker", "push", name)
        assert run(barque, "image", "push", name, "--as", "renamed:1") == renamed
        run("docker", "rmi", name)
        for pushed in [name, renamed]:
            run("docker", "pull", pushed)
            assert run("docker", "inspect", "--format", "{{.Id}}", pushed) == image_id
            run("docker", "rmi", pushed)
        run("docker", "pull", "--platform", "linux/arm64", multi)
        assert run("docker", "inspect", "--format", "{{.Architecture}}", multi) == "arm64"
    finally:
        subprocess.run(["docker", "rmi", name, renamed, multi], capture_output=True)


def is_listening(address):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", int(address.split(":")[1]))) == 0


def check_pull_through_cache(digest):
    (scratch / "users").write_text(UPSTREAM_USERS)
    settings = {
        "version": "0.1",
        "storage": {"filesystem": {"rootdirectory": str(scratch / "upstream")}},
        "http": {"addr": upstream},
        "log": {"level": "error", "accesslog": {"disabled": True}},
        "auth": {"htpasswd": {"realm": "upstream", "path": str(scratch / "users")}},
    }
    (scratch / "upstream.yml").write_text(json.dumps(settings))
    credentials = json.dumps({"username": "mirror", "accessToken": "upstream-password"})
    secret = boto3.client("secretsmanager").create_secret(Name="ecr-pullthroughcache/test", SecretString=credentials)
    ecr.create_pull_through_cache_rule(
        ecrRepositoryPrefix="mirror", upstreamRegistryUrl=f"http://{upstream}", credentialArn=secret["ARN"]
    )
    serve = ["docker-registry", "serve", scratch / "upstream.yml"]
    # It would read REGISTRY_AUTH_FILE as one of its settings.
    with subprocess.Popen(serve, env={"PATH": os.environ["PATH"]}) as server:
        try:
            until("the upstream registry listens", lambda: server.poll() is not None or is_listening(upstream))
            run("crane", "auth", "login", upstream, "--username", "mirror", "--password", "upstream-password")
            run("crane", "copy", f"{host}/team/multi:1", f"{upstream}/library/app:1")
            run("crane", "pull", "--format", "oci", f"{host}/mirror/library/app:1", scratch / "first")
            assert "MANIFEST_UNKNOWN" in run("crane", "manifest", f"{host}/mirror/library/nope:1", fails=True)
        finally:
            server.kill()
    run("crane", "pull", "--format", "oci", f"{host}/mirror/library/app:1", scratch / "second")
    assert run("crane", "digest", f"{host}/mirror/library/app:1") == digest
    assert "mirror/library/nope" not in run("crane", "catalog", host)


def main():
    archive = scratch / "multi.tar"
    digest, options = write_multi_platform_archive(archive), trust()
    check_barque_push(archive, digest)
    check_crane(digest)
    check_skopeo(archive, digest, options)
    check_docker()
    check_pull_through_cache(digest)
    print(f"docker, skopeo and crane pushed and pulled {'over TLS' if has_tls else 'without TLS'}")


main()
