"""Plays DRANET on a node: registers with the real kubelet, and calls the agent for each device of a claim.

The answers are kept in STATE/pods/POD_UID/DEVICE, where sandbox.sh finds them. If STATE/1.4.0 exists, requests have the form
of that release. This is not in Rust, because tonic refuses the kubelet's registration: its authority is a path.
"""

import http.client
import json
import pathlib
import socket
import subprocess
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor

import grpc  # type: ignore[import-not-found, import-untyped, unused-ignore]

STATE = pathlib.Path("/var/run/dranet")
SOCKET = "/var/lib/kubelet/plugins_registry/dra.net.sock"


class CallError(Exception):
    """The agent did not answer with 200."""


def field(number: int, value: bytes) -> bytes:
    """A field of a protobuf message. All that are needed here are texts or messages."""
    length, encoded = len(value), bytearray([number << 3 | 2])
    while length > 127:
        encoded.append(length & 127 | 128)
        length >>= 7
    return bytes([*encoded, length]) + value


def fields(message: bytes) -> Iterator[tuple[int, bytes]]:
    """The fields of such a message. The names of the tests are short, so each length is one byte."""
    while message:
        end = 2 + message[1]
        yield message[0] >> 3, message[2:end]
        message = message[end:]


def log(line: str) -> None:
    with (STATE / "log").open("a") as file:
        print(line, file=file)


def post(call: str, request: object) -> bytes:
    connection = http.client.HTTPConnection("localhost")
    with socket.socket(socket.AF_UNIX) as connection.sock:
        connection.sock.settimeout(10)
        connection.sock.connect(str(STATE / "quorate.sock"))
        connection.request("POST", f"/{call}", json.dumps(request))
        response = connection.getresponse()
        if response.status != http.client.OK:
            raise CallError(f"webhook returned HTTP {response.status}: {response.read().decode()}")
        return response.read()


def prepare(namespace: str, uid: str, name: str) -> None:
    log(f"prepare {name}")
    get = ["kubectl", "--namespace", namespace, "get", "resourceclaim", name, "--output=json", "--show-managed-fields"]
    claim = json.loads(subprocess.check_output(get))
    folder = STATE / "pods" / claim["status"]["reservedFor"][0]["uid"]
    folder.mkdir(parents=True, exist_ok=True)
    devices = claim["status"]["allocation"]["devices"]
    for result in devices["results"]:
        config = next(one for one in devices["config"] if result["request"] in one["requests"])["opaque"]["parameters"]
        request = {"device": {"name": result["device"]}, "config": config}
        form = {"claim_uid": uid} if (STATE / "1.4.0").exists() else {"claim": claim}
        answer = json.loads(post("GetProfileConfig", request | form))
        (folder / result["device"]).write_text(json.dumps(request | {"claim_uid": uid, "config": config | answer}))


def unprepare(_namespace: str, uid: str, name: str) -> None:
    for device in STATE.glob("pods/*/*"):
        request = json.loads(device.read_text())
        if request["claim_uid"] == uid:
            device.unlink()
            try:
                post("ReleaseProfileConfig", request)
            except (CallError, OSError):
                log(f"lost {name}")


def for_claims(act: Callable[[str, str, str], None], error_field: int) -> object:
    """The handler of a call that names claims, and is answered with an error for each uid."""

    def handle(request: bytes, _context: object) -> bytes:
        answer = b""
        for _number, claim in fields(request):
            namespace, uid, name = (value for _, value in sorted(fields(claim)))
            error = b""
            try:
                act(namespace.decode(), uid.decode(), name.decode())
            except (CallError, OSError, subprocess.CalledProcessError) as cause:
                error = str(cause).encode()
            answer += field(1, field(1, uid) + field(2, field(error_field, error)))
        return answer

    return grpc.unary_unary_rpc_method_handler(handle)


def constant(answer: bytes, line: str) -> object:
    """The handler of a call that always has the same answer, and is logged."""

    def handle(_request: bytes, _context: object) -> bytes:
        log(line)
        return answer

    return grpc.unary_unary_rpc_method_handler(handle)


def main() -> None:
    # Type, name and version. Without an endpoint, the kubelet uses this socket for both services.
    info = field(1, b"DRAPlugin") + field(2, b"dra.net") + field(4, b"v1.DRAPlugin")
    services = {
        "pluginregistration.Registration": {
            "GetInfo": constant(info, "found"),
            "NotifyRegistrationStatus": constant(b"", "registered"),
        },
        "k8s.io.kubelet.pkg.apis.dra.v1.DRAPlugin": {
            "NodePrepareResources": for_claims(prepare, 2),
            "NodeUnprepareResources": for_claims(unprepare, 1),
        },
    }
    # One call at a time, as in DRANET.
    server = grpc.server(ThreadPoolExecutor(1), [grpc.method_handlers_generic_handler(*one) for one in services.items()])
    server.add_insecure_port(f"unix:{SOCKET}")
    server.start()
    server.wait_for_termination()


if __name__ == "__main__":
    main()
