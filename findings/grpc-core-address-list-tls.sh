#!/bin/sh
# grpcio 1.86.1 (gRPC core): a TLS channel to the documented target "ipv4:ADDRESS:PORT,ADDRESS:PORT" never connects, although the
# certificate names the address. The whole list is verified as one host name. RocketMQ's Python and C++ SDKs build such targets from
# routes, so with TLS they get one address for each broker. Needs openssl.
#
# Seen: "one address connects: True; a list connects: False". Exits with code 1 when that has changed.
set -eu
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
python3 -m venv env
env/bin/pip install -q --disable-pip-version-check grpcio==1.86.1
openssl req -x509 -newkey rsa:2048 -nodes -keyout key -out crt -subj /CN=server -addext subjectAltName=IP:127.0.0.1 2> /dev/null
env/bin/python - << 'PYTHON'
from concurrent.futures import ThreadPoolExecutor
import grpc

key, certificate = open("key", "rb").read(), open("crt", "rb").read()
server = grpc.server(ThreadPoolExecutor(1))
ports = [server.add_secure_port("127.0.0.1:0", grpc.ssl_server_credentials([(key, certificate)])) for _ in range(2)]
server.start()

def connects(ports):
    target = "ipv4:" + ",".join(f"127.0.0.1:{port}" for port in ports)
    with grpc.secure_channel(target, grpc.ssl_channel_credentials(certificate), [("grpc.enable_http_proxy", 0)]) as channel:
        try:
            channel.unary_unary("/none/None")(b"", timeout=30)
        except grpc.RpcError as error:
            print(error.details())
            return error.code() == grpc.StatusCode.UNIMPLEMENTED

one, both = connects(ports[:1]), connects(ports)
print(f"one address connects: {one}; a list connects: {both}")
server.stop(0)
raise SystemExit(0 if one and not both else 1)
PYTHON
