"""The part of GitHub's API that `gh release` uses, at https://localhost, for one repository with one tag.

Usage: github.py FOLDER TOKEN TAG CERTIFICATE KEY. The release is written to FOLDER/release.json, its files to FOLDER/files.
"""

import json
import ssl
import sys
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import parse_qs, urlsplit

FOLDER, TOKEN, TAG, CERTIFICATE, KEY = sys.argv[1:]
RELEASE = Path(FOLDER, "release.json")
FILES = Path(FOLDER, "files")
RELEASES = "/api/v3/repos/Owner/quorate/releases"
LINKS = {"url": f"https://localhost{RELEASES}/1", "upload_url": "https://localhost/upload{?name}"}


def answer(method: str, target: str, body: bytes) -> object:
    """Returns the JSON of the answer, or None if the resource does not exist."""
    url = urlsplit(target)
    release = json.loads(RELEASE.read_text()) if RELEASE.exists() else None
    if url.path == "/api/graphql":
        request = json.loads(body)
        # `gh` asks here for a draft, of which the test leaves none, and for the tag.
        if "release(" in request["query"]:
            return {"data": {"repository": {"release": None}}}
        has_tag = f"refs/tags/{TAG}" in request["variables"].values()
        return {"data": {"repository": {"ref": {"id": "1"} if has_tag else None}}}
    if url.path == f"{RELEASES}/tags/{TAG}":
        return release
    if (method, url.path) in [("POST", RELEASES), ("PATCH", f"{RELEASES}/1")]:
        release = (release or LINKS) | json.loads(body)
        RELEASE.write_text(json.dumps(release))
        return release
    if (method, url.path) == ("POST", "/upload"):
        # Like GitHub, which allows no ~ in the name of a file.
        name = parse_qs(url.query)["name"][0].replace("~", ".")
        (FILES / Path(name).name).write_bytes(body)
        return {}
    return None


class Handler(BaseHTTPRequestHandler):
    """Checks the token, and sends the answer."""

    def serve(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if self.headers.get("Authorization") != f"token {TOKEN}":
            self.reply(HTTPStatus.UNAUTHORIZED, {"message": "Bad credentials"})
        elif (found := answer(self.command, self.path, body)) is None:
            self.reply(HTTPStatus.NOT_FOUND, {"message": "Not Found"})
        else:
            self.reply(HTTPStatus.OK, found)

    def reply(self, status: HTTPStatus, content: object) -> None:
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(json.dumps(content).encode())

    do_GET = do_HEAD = do_POST = do_PATCH = serve


def main() -> None:
    FILES.mkdir(parents=True)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(CERTIFICATE, KEY)
    server = ThreadingHTTPServer(("127.0.0.1", 443), Handler)
    server.socket = tls.wrap_socket(server.socket, server_side=True)
    server.serve_forever()


if __name__ == "__main__":
    main()
