"""Awkward clients and targets for `proxy_differential.py`. A case takes the ports of a proxy, and returns what it observes."""

import base64
import hashlib
import http.client
import queue
import re
import socket
import socketserver
import struct
import subprocess
import threading
import time

HOST, TIMEOUT_S = "127.0.0.1", 15
LARGE = bytes(range(256)) * (80 << 10)
# The length of the pauses that make a client or a target slow.
PAUSE_S = 0.02
CASES = []
# What targets have seen, and what releases them.
ARRIVALS, DEPARTURES, LAST_WORDS = queue.Queue(), queue.Queue(), queue.Queue()
EVENT_STREAMS = queue.Queue()

SOCKET_KEY, SOCKET_GUID = base64.b64encode(bytes(16)), b"258EAFA5-E914-47DA-95CA-C5AB0DC85B11"
OK = b"HTTP/1.1 200 OK\r\n"
CHUNKED = OK + b"Transfer-Encoding: chunked\r\n"
# The responses that a target sends before it closes the connection, by path.
RESPONSES = {
    b"/until-close": OK + b"\r\nall of it",
    b"/truncated": OK + b"Content-Length: 100\r\n\r\nhalf",
    b"/truncated-chunks": CHUNKED + b"\r\n4\r\nhalf\r\n",
    b"/hints": b"HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\n" + OK + b"Content-Length: 2\r\n\r\nok",
    b"/trailers": CHUNKED + b"Trailer: Digest\r\n\r\n2\r\nok\r\n0\r\nDigest: 1\r\n\r\n",
    b"/head": OK + b"Content-Length: 5\r\n\r\n",
    b"/not-modified": b"HTTP/1.1 304 Not Modified\r\nContent-Length: 5\r\n\r\n",
    b"/headers": b"HTTP/1.1 299 Odd Reason\r\nETag: 1\r\nSet-Cookie: a=1\r\nSet-Cookie: b=2\r\nContent-Length: 0\r\n\r\n",
    b"/two-lengths": OK + b"Content-Length: 1\r\nContent-Length: 2\r\n\r\nok",
    b"/not-http": b"SSH-2.0-OpenSSH\r\n\r\n",
    b"/dropped": b"",
}


def digest(data):
    return hashlib.sha256(data).hexdigest()[:8]


def reset(stream):
    stream.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    stream.close()


class WebTarget(socketserver.StreamRequestHandler):
    """Responds with the digest of the body and the head as it arrived, unless the path has another behavior."""

    def handle(self):
        while head := b"".join(iter(lambda: self.rfile.readline().replace(b"\r\n", b"\n").lstrip(b"\n"), b"")):
            path = head.split(b" ")[1]
            body = self.read_body(head.lower())

            if path in RESPONSES:
                ARRIVALS.put(path)
                return self.wfile.write(RESPONSES[path].replace(b"\r\n", b"\r\nConnection: close\r\n", 1))
            if behavior := getattr(self, "serve_" + path[1:].decode("latin-1"), None):
                return behavior()

            # A fast target would hide whether the proxy waits for it.
            time.sleep(5 * PAUSE_S)
            page = digest(body).encode() + b"\n" + head
            self.wfile.write(OK + b"Content-Length: %d\r\n\r\n" % len(page) + page)

    def read_body(self, head):
        if b"\nexpect:" in head:
            self.wfile.write(b"HTTP/1.1 100 Continue\r\n\r\n")
        if b"\ntransfer-encoding:" not in head:
            length = re.search(rb"\ncontent-length: *(\d+)", head)
            return self.rfile.read(int(length[1])) if length else b""

        chunks = []
        while size := int(self.rfile.readline() or b"0", 16):
            chunks.append(self.rfile.read(size + 2)[:-2])
        self.rfile.readline()
        return b"".join(chunks)

    def serve_large(self):
        self.wfile.write(OK + b"Connection: close\r\nContent-Length: %d\r\n\r\n" % len(LARGE) + LARGE)

    def serve_events(self):
        # Each response has its own signal, so that it cannot take the one for an earlier proxy's response.
        first_was_read = threading.Event()
        EVENT_STREAMS.put(first_was_read)
        self.wfile.write(CHUNKED + b"Connection: close\r\n\r\n5\r\nfirst\r\n")
        first_was_read.wait(TIMEOUT_S)
        self.wfile.write(b"0\r\n\r\n")

    def serve_never(self):
        ARRIVALS.put(b"/never")
        try:
            self.rfile.read(1)
        finally:
            DEPARTURES.put(True)

    def serve_socket(self):
        accept = b"Sec-WebSocket-Accept: " + base64.b64encode(hashlib.sha1(SOCKET_KEY + SOCKET_GUID).digest())
        self.wfile.write(b"HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: upgrade\r\n" + accept + b"\r\n\r\n")
        self.wfile.write(self.rfile.read(8))


class StreamTarget(socketserver.StreamRequestHandler):
    """Speaks first, and then acts as the client's first byte selects."""

    def handle(self):
        self.wfile.write(b"hello\n")
        command = self.rfile.read(1)

        if command == b"d":
            self.wfile.write(digest(self.rfile.read()).encode())
        elif command == b"l":
            self.wfile.write(LARGE)
        elif command == b"h":
            self.connection.shutdown(socket.SHUT_WR)
            LAST_WORDS.put(self.rfile.read())
        elif command == b"r":
            self.rfile.close()
            reset(self.connection)


def case(title):
    return lambda function: CASES.append((title, function))


def connect(port):
    return socket.create_connection((HOST, port), TIMEOUT_S)


def read_all(stream, pause_s=0):
    parts = []
    while part := stream.recv(1 << 20):
        parts.append(part)
        time.sleep(pause_s if len(parts) < 30 else 0)
    return b"".join(parts)


def request(start, headers=b"", body=b"", connection=b"close"):
    return start + b" HTTP/1.1\r\nHost: web\r\nConnection: " + connection + b"\r\n" + headers + b"\r\n" + body


def exchange(ports, data):
    with connect(ports["http"]) as stream:
        stream.sendall(data)
        return read_all(stream)


def statuses(response):
    return " ".join(code.decode() for code in re.findall(rb"HTTP/1\.[01] (\d{3})", response)) or "no response"


def simple(title, data, *patterns):
    """Adds a case that observes the statuses, and what each pattern finds in the response."""

    def run(ports):
        response = exchange(ports, data)
        found = [match for pattern in patterns for match in re.findall(pattern, response)]
        return " ".join([statuses(response), *(repr(match)[2:-1] for match in found)])

    CASES.append((title, run))


ECHOED_TARGET, BODY_DIGEST = rb"\nGET (\S+)", rb"\r\n\r\n([0-9a-f]{8})\n"
simple("Quotes and angle brackets in the query", request(b'GET /?q={"a":1}&b>1'), ECHOED_TARGET)
simple("Latin-1 and a backtick in the path", request(b"GET /caf\xe9`"), ECHOED_TARGET)
simple("Dot segments and double slashes", request(b"GET //a/../b%2Fc"), ECHOED_TARGET)
simple("Case of a request header", request(b"GET /", b"SOAPAction: a\r\n"), rb"(?i)soapaction")
simple("Underscore in a header name", request(b"GET /", b"api_key: a\r\n"), rb"(?i)api_key")
simple("Bare line feeds", request(b"GET /").replace(b"\r\n", b"\n"))
simple("HTTP/1.0 without a host", b"GET / HTTP/1.0\r\n\r\n")
simple("Three pipelined requests", request(b"GET /", connection=b"keep-alive") * 2 + request(b"GET /"))
simple("Chunks with extensions and trailers", request(b"POST /", b"Transfer-Encoding: chunked\r\n", b"2;a=b\r\nok\r\n0\r\nA: b\r\n\r\n"), BODY_DIGEST)
simple("Upload of 20 MiB", request(b"POST /", b"Content-Length: %d\r\n" % len(LARGE), LARGE), BODY_DIGEST)
simple("Both framing headers", request(b"POST /", b"Content-Length: 3\r\nTransfer-Encoding: chunked\r\n", b"0\r\n\r\n"))
simple("Two different lengths", request(b"POST /", b"Content-Length: 1\r\nContent-Length: 2\r\n", b"ok"))
simple("Space before a colon", request(b"GET /", b"Content-Length : 0\r\n"))
simple("Header of 7 KB", request(b"GET /", b"Cookie: " + b"a" * 7000 + b"\r\n"))
simple("Header of 20 KB", request(b"GET /", b"Cookie: " + b"a" * 20000 + b"\r\n"))
simple("TLS on the HTTP port", b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03\r\n\r\n")
simple("Response that ends with the connection", request(b"GET /until-close"), rb"all of it")
simple("Truncated response with a length", request(b"GET /truncated"), rb"(?i)length: (100)")
simple("Truncated chunked response", request(b"GET /truncated-chunks"), rb"\r\n0\r\n")
simple("103 Early Hints", request(b"GET /hints"))
simple("Response trailers", request(b"GET /trailers", b"TE: trailers\r\n", connection=b"close, TE"), rb"(?i)digest: (1)")
simple("HEAD", request(b"HEAD /head"), rb"(?i)length: (\d+)\r\n")
simple("304 with a length", request(b"GET /not-modified"))
simple("Repeated Set-Cookie", request(b"GET /headers"), rb"[ab]=\d")
simple("Reason phrase", request(b"GET /headers"), rb"299 ([^\r]*)")
simple("Case of a response header", request(b"GET /headers"), rb"(?i)etag")
simple("Response with two lengths", request(b"GET /two-lengths"))
simple("Target that does not speak HTTP", request(b"POST /not-http", b"Content-Length: 0\r\n"))


@case("Client that half-closes after its request")
def _(ports):
    with connect(ports["http"]) as stream:
        stream.sendall(request(b"GET /", connection=b"keep-alive"))
        stream.shutdown(socket.SHUT_WR)
        return statuses(read_all(stream))


@case("Client that sends byte by byte")
def _(ports):
    with connect(ports["http"]) as stream:
        stream.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        for byte in request(b'POST /?">', b"Content-Length: 2\r\n", b"ok"):
            stream.sendall(bytes([byte]))
            time.sleep(PAUSE_S / 10)
        return statuses(read_all(stream))


@case("Client that reads 20 MiB slowly")
def _(ports):
    with connect(ports["http"]) as stream:
        stream.sendall(request(b"GET /large"))
        return digest(read_all(stream, PAUSE_S).split(b"\r\n\r\n", 1)[1])


@case("Expect: 100-continue")
def _(ports):
    with connect(ports["http"]) as stream:
        stream.sendall(request(b"POST /", b"Expect: 100-continue\r\nContent-Length: 2\r\n"))
        interim = stream.recv(1024)
        stream.sendall(b"ok")
        return statuses(interim + read_all(stream))


@case("413 before the end of 30 MB, five times")
def _(ports):
    def post():
        client = http.client.HTTPConnection(HOST, ports["early"], timeout=TIMEOUT_S)
        client.request("POST", "/", bytes(30_000_000))
        return str(client.getresponse().status)

    return " ".join({post() for _ in range(5)})


@case("Event before the end of its response")
def _(ports):
    with connect(ports["http"]) as stream:
        stream.sendall(request(b"GET /events"))
        received = b""
        while b"first" not in received:
            received += stream.recv(1024)
        EVENT_STREAMS.get(timeout=TIMEOUT_S).set()
        return "first" if b"\r\n0\r\n" not in received else "buffered"


@case("POST that the target drops")
def _(ports):
    ARRIVALS.queue.clear()
    response = exchange(ports, request(b"POST /dropped", b"Content-Length: 2\r\n", b"ok"))
    return f"{statuses(response)}, sent {ARRIVALS.qsize()} time"


@case("Client that leaves during a long request")
def _(ports):
    ARRIVALS.queue.clear()
    with connect(ports["http"]) as stream:
        stream.sendall(request(b"GET /never"))
        ARRIVALS.get(timeout=TIMEOUT_S)
        time.sleep(100 * PAUSE_S)
    return DEPARTURES.get(timeout=TIMEOUT_S) and "canceled"


@case("WebSocket")
def _(ports):
    with connect(ports["http"]) as stream:
        stream.sendall(request(b"GET /socket", b"Upgrade: websocket\r\nSec-WebSocket-Key: " + SOCKET_KEY + b"\r\n", connection=b"upgrade"))
        head = stream.recv(1024)
        stream.sendall(b"\x81\x82<\xff\x00\">\n")
        return f"{statuses(head)} {stream.recv(8).hex()}"


@case("3,000 multiplexed POSTs to a target that sends GOAWAY")
def _(ports):
    command = ["h2load", "-n", "3000", "-c", "4", "-m", "4", "-d", __file__, f"https://{HOST}:{ports['h2']}/"]
    output = subprocess.run(command, capture_output=True, text=True, timeout=6 * TIMEOUT_S).stdout
    return "all succeed" if "3000 2xx" in output else "some fail"


def stream_case(title):
    def add(function):
        def run(ports):
            with connect(ports["tcp"]) as stream:
                assert stream.recv(6) == b"hello\n"
                return function(stream)

        CASES.append((f"TCP: {title}", run))

    return add


@stream_case("client that half-closes after 20 MiB")
def _(stream):
    stream.sendall(b"d" + LARGE)
    stream.shutdown(socket.SHUT_WR)
    return read_all(stream).decode()


@stream_case("client that reads 20 MiB slowly")
def _(stream):
    stream.sendall(b"l")
    return digest(read_all(stream, PAUSE_S))


@stream_case("target that half-closes")
def _(stream):
    stream.sendall(b"h")
    read_all(stream)
    stream.sendall(b"received")
    stream.shutdown(socket.SHUT_WR)
    return LAST_WORDS.get(timeout=TIMEOUT_S).decode() or "lost"


@stream_case("target that resets")
def _(stream):
    stream.sendall(b"r")
    return read_all(stream).decode() or "end of stream"
